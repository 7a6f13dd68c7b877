"""If these fail, the language of a PostgreSQL server decides whether a token is registered."""

import unittest
from unittest import mock

from fencekv import postgres


class Unconfirmed(Exception):
    pgcode = "08000"


class Connection:
    """Acts like one of psycopg2, to a server that sends some notices with each commit."""

    OperationalError = Unconfirmed

    def __init__(self, warning: str, at_commit: list[str]) -> None:
        self.notices: list[str] = []
        self.statements: list[str] = []
        self._warning = warning
        self._at_commit = at_commit

    def cursor(self) -> Connection:
        return self

    def execute(self, statement: str, arguments: object = None) -> None:
        self.statements.append(statement)
        if "RAISE WARNING" in statement:
            self.notices.append(f"{self._warning}:  text\n")

    def fetchone(self) -> list[str]:
        return ["result"]

    def commit(self) -> None:
        self.notices.extend(f"{severity}:  text\n" for severity in self._at_commit)

    def close(self) -> None:
        pass


def register(connection: Connection) -> object:
    with mock.patch("time.sleep"):
        return postgres.Registration(mock.Mock(), ())._call(lambda: connection, "fencekv_register")


class Notices(unittest.TestCase):
    def test_only_a_warning_puts_the_commit_in_doubt(self) -> None:
        for log, warning in ("LOG", "WARNING"), ("СООБЩЕНИЕ", "ПРЕДУПРЕЖДЕНИЕ"):
            with self.subTest(log):
                self.assertEqual(register(Connection(warning, [log])), "result")
                self.assertRaises(Unconfirmed, register, Connection(warning, [warning]))
                self.assertRaises(Unconfirmed, register, Connection(warning, [log, warning, log]))

    def test_usual_commit_adds_nothing_to_the_servers_log(self) -> None:
        for notices in [], ["LOG", "DEBUG"]:
            connection = Connection("WARNING", notices)
            register(connection)
            self.assertNotIn("RAISE", " ".join(connection.statements))
