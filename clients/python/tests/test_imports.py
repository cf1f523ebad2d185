"""The import graph of the package."""

import ast
import graphlib
import unittest
from pathlib import Path

PACKAGE = Path(__file__).parent.parent / "holdfast_lock"

MODULES = {
    path.stem: ast.parse(path.read_text()) for path in PACKAGE.glob("*.py")
}


def imported_modules(tree):
    """Returns the modules of the package that a module imports, including
    those that it imports only for type checking."""
    names = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.level:
            if node.module:
                names.add(node.module)
            else:
                names.update(alias.name for alias in node.names)
    return names


class ImportsTest(unittest.TestCase):
    def test_modules_have_no_import_cycle(self):
        graph = {
            name: imported_modules(tree) for name, tree in MODULES.items()
        }
        self.assertIn("_flows", graph["_client"])
        graphlib.TopologicalSorter(graph).prepare()  # raises CycleError

    def test_functions_import_nothing(self):
        found = [
            f"{name}.py:{node.lineno}"
            for name, tree in MODULES.items()
            for function in ast.walk(tree)
            if isinstance(function, (ast.FunctionDef, ast.AsyncFunctionDef))
            for node in ast.walk(function)
            if isinstance(node, (ast.Import, ast.ImportFrom))
        ]
        self.assertEqual(found, [])
