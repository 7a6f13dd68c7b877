"""If these fail, a canceled call keeps its thread until the pause before its next try is over."""

import unittest

from fencekv._cancel import Cancelled, Scope, sleep
from support import PATIENCE, in_thread, wait_for


class Sleeps(unittest.TestCase):
    def test_cancel_before_the_sleep(self) -> None:
        def call() -> None:
            scope.cancel()
            sleep(2 * PATIENCE)

        scope = Scope()
        self.assertIsInstance(in_thread(scope.run, call).exception(PATIENCE), Cancelled)

    def test_cancel_during_the_sleep(self) -> None:
        scope = Scope()
        result = in_thread(scope.run, lambda: sleep(2 * PATIENCE))
        wait_for(lambda: scope._wake)
        scope.cancel()
        self.assertIsInstance(result.exception(PATIENCE), Cancelled)
