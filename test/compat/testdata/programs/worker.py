"""Uses the Python client. The argument is a prefix. The other workers do the same."""

import sys

import fencekv


def main(p: str) -> None:
    kv = fencekv.Client()
    with kv.lock(p + "job", holder="first") as first:
        start = first.put(p + "job", "first")
        try:
            kv.lock(p + "job")
        except fencekv.LockHeldError as held:
            print("held by", held.holder)

    with kv.lock(p + "job", wait=60) as second:
        second.put(p + "job", "second")
        try:
            kv.put(p + "job", "late", token=first.token)
        except fencekv.StaleOwnerError as stale:
            print(stale.code)

    kv.txn(p, [fencekv.Put(p + "tree/a", "1"), fencekv.Put(p + "tree/b", "2")])
    try:
        kv.put(p + "tree/a", "3", if_revision=0)
    except fencekv.RevisionMismatchError as mismatch:
        print(mismatch.code)
    try:
        kv.get(p + "missing")
    except fencekv.NotFoundError as missing:
        print(missing.code)
    print(kv.tree(p)[p + "job"].text)
    with kv.watch(p + "tree/", after=start.revision) as watch:
        event = next(event for event in watch if event.changes)
        print(*(entry.key.rpartition("/")[2] for entry in event.changes))


main(sys.argv[1])
