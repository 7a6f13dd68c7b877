"""Prints layered settings for each cache. The arguments are a timeout in ms, and the caches."""

import sys

import fencekv


def main(timeout_ms: str, *caches: str) -> None:
    kv = fencekv.Client(timeout=int(timeout_ms) / 1000)
    for cache in caches:
        with kv.config(["cfg/defaults/", "cfg/web/"], cache=cache) as config:
            print(config.current["db"]["host"], config.current["db"]["id"])


main(*sys.argv[1:])
