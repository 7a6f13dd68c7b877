"""If this fails, a program gets other types or numbers than the store has."""

import fencekv
from support import Story


class Document(Story):
    def test_document(self) -> None:
        """Go: TestDocumentKeepsKinds."""
        tree = self.key + "/"
        self.assertRaises(fencekv.NotFoundError, self.kv.document, tree)
        self.kv.put(tree + "db/id", str(2**62 + 1))
        self.kv.put(tree + "on", "true")
        self.assertEqual(self.kv.document(tree), {"db": {"id": 2**62 + 1}, "on": True})
