"""If this fails, code in a subinterpreter gets a riddle, or takes a lock that it can't renew."""

from concurrent import interpreters
from contextlib import closing

from support import Story

START = """
import asyncio, fencekv

kv, akv = fencekv.Client(endpoints, timeout=45), fencekv.AsyncClient(endpoints, timeout=45)

async def enter(block):
    async with block as entered:
        if hasattr(entered, "__anext__"):
            await anext(entered)

async def first(items):
    await anext(items)
"""


class Subinterpreters(Story):
    def setUp(self) -> None:
        super().setUp()
        self.other.put(self.key + "/n", "1")
        self.interpreter = self.enterContext(closing(interpreters.create()))
        self.interpreter.prepare_main(endpoints=tuple(self.gate.endpoints), layer=self.key + "/")
        self.interpreter.exec(START)
        self.addCleanup(self.interpreter.exec, "kv.close()")

    def test_what_needs_a_thread_fails_clearly_and_writes_nothing(self) -> None:
        for call in (
            "kv.lock(layer)",
            "kv.config(layer)",
            "kv.register(layer, 'a')",
            "next(kv.follow(layer))",
            "next(kv.follow(layer, report=len))",
            "next(kv.follow_document(layer))",
            "asyncio.run(enter(akv.lock(layer)))",
            "asyncio.run(enter(akv.config(layer)))",
            "asyncio.run(enter(akv.watch(layer)))",
            "asyncio.run(akv.register(layer, 'a'))",
            "asyncio.run(first(akv.follow(layer)))",
            "asyncio.run(first(akv.follow(layer, report=len)))",
        ):
            with self.subTest(call):
                error = self.raises(interpreters.ExecutionFailed, self.interpreter.exec, call)
                self.assertEqual(error.excinfo.type.__name__, "RuntimeError")
                self.assertIn("in the main interpreter", error.excinfo.msg)
        self.assertEqual(self.requests("POST") + self.requests("PUT"), [])

    def test_worker_writes_under_the_lock_of_the_main_interpreter(self) -> None:
        with self.other.lock(self.key + "/") as lease:
            self.interpreter.exec(f"kv.put(layer + 'n', '2', token={lease.token})")
        self.interpreter.exec("assert kv.document(layer) == {'n': 2}")
        self.interpreter.exec("assert asyncio.run(akv.get(layer + 'n')).text == '2'")
        self.interpreter.exec("with kv.watch(layer, after=0) as watch: next(watch)")
