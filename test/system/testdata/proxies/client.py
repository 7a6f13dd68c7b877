"""Usage: client.py URL put|lock KEY SECONDS. Prints the verdict."""

import sys

import fencekv


def run(url: str, action: str, key: str, wait: str) -> object:
    if action == "put":
        fencekv.Client(url, timeout=float(wait)).put(key, "v")
        return "applied"
    with fencekv.Client(url, timeout=60).lock(key, wait=float(wait)) as lease:
        return lease.token


try:
    print(run(*sys.argv[1:]))
except fencekv.UnknownOutcomeError:
    print("unknown")
except fencekv.UnavailableError:
    print("not_applied")
except fencekv.RefusedError as error:
    print(error.code)
