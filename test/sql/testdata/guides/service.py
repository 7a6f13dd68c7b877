"""A service of ../../guide_checks_python_test.go, for gunicorn or Celery."""

import os
import subprocess
import threading
import time
from wsgiref.simple_server import make_server

import fencekv
import libraries

names = getattr(libraries, "with_" + os.environ["LIBRARY"].lower())()
exec("def ping_database(): " + os.environ["CHECK"], names)
health = names["ping_database"] if os.environ["CHECKED"] else None
if "hook" in libraries.OPTIONS:
    os.register_at_fork(**names["hook"])

config = fencekv.Client(timeout=60).config("app/", health=health)
time.sleep(3)  # the rest of a large program's import


def select(n):
    assert config.current["greeting"] == "hello"
    if "forks" in libraries.OPTIONS and n % 5 == 0:
        subprocess.run(["true"], preexec_fn=int, check=True)  # runs the hooks, as with gevent
    return names["select"](n)


def serving(function):
    def app(request, respond):
        result = function(int(request["QUERY_STRING"].removeprefix("n=")))
        respond("200 OK", [])
        return [str(result).encode()]

    return app


app = serving(select)


def slow_factory():
    time.sleep(5)
    return app


if "celery" in libraries.OPTIONS:
    from celery import Celery, signals

    celery = Celery(broker="memory://", backend="file://" + os.environ["RESULTS"])
    celery.conf.broker_transport_options = {"polling_interval": 0.05}
    celery.conf.worker_prefetch_multiplier = 0  # with this broker, a limit delays tasks by 2 s
    task = celery.task(select)

    @signals.worker_ready.connect
    def serve(**_):
        run_task = serving(lambda n: task.delay(n).get(interval=0.05, disable_sync_subtasks=False))
        server = make_server("127.0.0.1", int(os.environ["PORT"]), run_task)
        threading.Thread(target=server.serve_forever, daemon=True).start()
