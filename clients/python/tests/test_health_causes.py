"""If this fails, status shows a cause that has ended, or new reports push out the older ones."""

import unittest

from fencekv._health import INTERVAL, HealthState, Phase


class Causes(unittest.TestCase):
    def assert_reports(self, checks: str, want: str) -> None:
        """A letter is a failure, a dot is a pass or no sickness, and a bar brings new values."""
        state, now, got = HealthState(within=60), 0.0, ""
        state.accept(now)
        for check in checks:
            if check == "|":
                state.change()
                state.accept(now)
                got += check
                continue
            now += INTERVAL
            self.assertTrue(state.advance(now))
            state.returned(check.strip("."))
            got += state.failure if state.phase is Phase.SICK else "."
        self.assertEqual(got, want)

    def test_third_equal_failure_is_reported(self) -> None:
        self.assert_reports(".aaabbbb", "...aaabb")

    def test_failures_must_come_in_a_row(self) -> None:
        self.assert_reports(".aaabbcbbabb.bb", "...aaaaaaaaaaaa")

    def test_same_values_get_two_new_causes(self) -> None:
        self.assert_reports(".aaaaaabbbbbbcccddd", "...aaaaaabbbbbbcccc")

    def test_recovery_allows_no_further_ones(self) -> None:
        self.assert_reports(".aaabbbccc..dddeee", "...aaabbbcc...dddd")

    def test_new_values_do(self) -> None:
        self.assert_reports(".aaabbbccc|.dddeee", "...aaabbbc|...ddde")
