"""Real clusters and faults from the driver. test/clients/doc.go describes it."""

import functools
import json
import os
import subprocess
import sys
import textwrap
import time
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import fencekv

PATIENCE = 60


def http(url, body=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, body, PATIENCE) as answer:
        return json.load(answer)


class Remote:
    """A cluster or a gate."""

    def __init__(self, facts):
        self.facts, self.endpoints = facts, facts["endpoints"]

    def do(self, action, body=None):
        return http(f"{self.facts['url']}/{action}", json.dumps(body).encode())


def start_cluster(**options):
    url = os.environ["FENCEKV_TEST_DRIVER"] + "/clusters"
    return Remote(http(url, json.dumps(options).encode()))


shared_cluster = functools.cache(start_cluster)


def cli(*args, **environment):
    command = [os.environ["FENCEKV_BINARY"], *args]
    done = subprocess.run(
        command, env={**os.environ, **environment}, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def wait_for(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.01)


def in_thread(function, *args, **options):
    return ThreadPoolExecutor(1).submit(function, *args, **options)


def fault(do, match="", **more):
    return {"do": do, "match": match, **more}


def problem(code, status, match="", outcome="not_applied", retry_after=0, **more):
    """Let the gate answer like a node, for states that a real one can't be put in at will."""
    detail = "Nothing was changed."
    body = json.dumps({"code": code, "status": status, "outcome": outcome, "detail": detail})
    header = {"Fencekv-Node": "n1", "Retry-After": str(retry_after)}
    return fault("answer", match, status=status, header=header, body=body, **more)


def outage(match=""):
    """Ask for a pause beyond the client's timeout, so that the test needn't wait for that."""
    return problem("not_ready", 503, match, retry_after=60)


class Story(unittest.TestCase):
    """kv reaches the cluster through a gate, and other directly. Nobody else uses key."""

    def setUp(self):
        self.cluster = shared_cluster()
        self.gate = Remote(self.cluster.do("gate"))
        self.kv = fencekv.Client(self.gate.endpoints, timeout=45)
        self.other = fencekv.Client(self.cluster.endpoints, timeout=45)
        self.addCleanup(self.kv.close)
        self.addCleanup(self.other.close)
        self.key = self.id()

    def faults(self, *faults):
        self.gate.do("faults", faults)

    def requests(self, match):
        return [r for r in self.gate.do("requests") if r["line"].startswith(match)]

    def raises(self, kind, function, *args, **options):
        with self.assertRaises(kind) as caught:
            function(*args, **options)
        return caught.exception

    def worker(self, code):
        """Run code in another process, which also has kv and key."""
        code = (
            "import fencekv, os, signal, sys\n"
            f"kv, key = fencekv.Client({self.gate.endpoints}), {self.key!r}\n"
        ) + textwrap.dedent(code)
        process = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.kill)
        return process

    def assert_prints(self, process, *lines):
        output = process.communicate(timeout=PATIENCE)[0]
        self.assertEqual((output.splitlines(), process.returncode), (list(lines), 0))
