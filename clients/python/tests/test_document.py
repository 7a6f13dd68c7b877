"""If this fails, a program gets other types or numbers than the store has."""

import asyncio
from decimal import Decimal

import fencekv
from support import PATIENCE, Story, in_thread, problem, wait_for


class Document(Story):
    def test_document(self) -> None:
        """Go: TestDocumentKeepsKinds."""
        tree = self.key + "/"
        self.assertRaises(fencekv.NotFoundError, self.kv.document, tree)
        self.kv.put(tree + "db/id", str(2**62 + 1))
        self.kv.put(tree + "on", "true")
        self.assertEqual(self.kv.document(tree), {"db": {"id": 2**62 + 1}, "on": True})

    def test_follow_through_outage_and_empty_tree(self) -> None:
        tree, kv = self.key + "/", fencekv.Client(self.gate.endpoints, timeout=1)
        self.addCleanup(kv.close)
        self.assertRaises(fencekv.NotFoundError, next, kv.follow_document(tree))
        self.other.put(tree + "n", "1")
        documents = kv.follow_document(tree)
        self.assertEqual(next(documents), {"n": 1})
        with self.assertLogs("fencekv") as logs:
            changed = in_thread(next, documents)
            self.faults(problem("no_leader", 503, "GET /v1/document", times=-1))
            self.other.put(tree + "n", "1")
            wait_for(lambda: "cut off" in str(logs.output))
            self.faults()
            self.other.delete(tree + "n")
            wait_for(lambda: "no configuration" in str(logs.output))
            self.other.put(tree + "n", "true")
            self.assertIs(changed.result(PATIENCE)["n"], True)
        documents.close()

    def test_asyncio(self) -> None:
        async def main() -> None:
            async with fencekv.AsyncClient(self.gate.endpoints, timeout=45) as kv:
                documents = kv.follow_document(self.key + "/", parse_float=Decimal)
                for share in "0.1", "0.10000000000000000001":
                    await kv.put(self.key + "/share", share)
                    self.assertEqual(await documents.__anext__(), {"share": Decimal(share)})
                await documents.aclose()

        asyncio.run(asyncio.wait_for(main(), PATIENCE))
