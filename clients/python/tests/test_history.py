"""If this fails, a program can't see how keys with a TTL came and went."""

from support import Story


class History(Story):
    def test_leased(self):
        tree = self.key + "/"
        start = self.kv.put(tree + "port", "80").revision
        self.kv.put_with_ttl(tree + "server", "up", ttl=3600)
        for leased, want in {None: [], False: [], True: [tree + "server"]}.items():
            changes = self.kv.changes(tree, after=start, leased=leased).changes
            self.assertEqual([key for change in changes for key in change.keys], want)
            self.assertEqual([d.key for d in self.kv.diff(tree, start, leased=leased)], want)
