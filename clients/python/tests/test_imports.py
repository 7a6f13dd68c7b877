"""If this fails, some modules can be read and changed only together."""

import ast
import graphlib
import unittest
from collections.abc import Iterator
from pathlib import Path

import fencekv


def imports_of(file: Path) -> Iterator[str]:
    """Yield the package's modules that file imports, even in a function or only for types."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.ImportFrom) and node.level:
            yield from [node.module] if node.module else [alias.name for alias in node.names]


class Imports(unittest.TestCase):
    def test_no_cycle(self) -> None:
        files = Path(fencekv.__file__).parent.glob("*.py")
        graph = {file.stem: set(imports_of(file)) for file in files}
        self.assertIn("_client", graph["__init__"])
        graphlib.TopologicalSorter(graph).prepare()  # its error names the cycle
