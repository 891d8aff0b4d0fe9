"""A lazy import fails only when it is first used, which may be during a repair. So each is resolved here."""

import ast
from importlib import import_module
from importlib.util import resolve_name

import pytest

import talos_stacks
from talos_stacks.topology import inputs
from tests.checkout import ROOT
from tests.lazy_imports import module_name


@pytest.fixture(scope="module")
def sources():
    """The syntax tree of each file with a lazy import."""
    folders = ("talos_stacks", "components", "tools", "tests")
    texts = {file: file.read_text() for folder in folders for file in (ROOT / folder).rglob("*.py")}
    return {file: ast.parse(text) for file, text in texts.items() if "\nlazy " in text}


def lazy_statements(tree):
    return [node for node in tree.body if isinstance(node, ast.Import | ast.ImportFrom) and node.is_lazy]


def lazy_names(tree):
    return {alias.asname or alias.name for node in lazy_statements(tree) for alias in node.names}


def imported_values(file, tree):
    """Run a file's lazy imports eagerly, without the rest of the file, and return what they bind."""
    statements = [ast.parse(ast.unparse(node).removeprefix("lazy ")).body[0] for node in lazy_statements(tree)]
    values = {"__package__": module_name(file.with_name("__init__.py"))}
    exec(compile(ast.Module(statements), file, "exec"), values)
    return values


def test_every_lazy_import_resolves(sources):
    assert len(sources) > 100
    for file, tree in sources.items():
        assert {name.partition(".")[0] for name in lazy_names(tree)} <= imported_values(file, tree).keys()


def test_no_lazy_name_hides_a_submodule(sources):
    """Its value would depend on whether the submodule is imported before the name is resolved, or after."""
    for file, tree in sources.items():
        if file.name == "__init__.py":
            for name in lazy_names(tree) & {path.stem for path in file.parent.iterdir()}:
                submodule = import_module(resolve_name(f".{name}", module_name(file)))
                assert imported_values(file, tree)[name] is submodule, f"{file}: {name}"


def test_no_field_names_a_lazy_import(sources):
    """A dataclass, a NamedTuple and a Protocol resolve it when they are defined. A `type` alias prevents that."""
    for file, tree in sources.items():
        classes = [node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)]
        bodies = [statement for node in classes if node.bases or node.decorator_list for statement in node.body]
        annotations = [statement.annotation for statement in bodies if isinstance(statement, ast.AnnAssign)]
        names = {node.id for annotation in annotations for node in ast.walk(annotation) if isinstance(node, ast.Name)}
        assert not names & lazy_names(tree), file


def test_package_exports_every_class_of_a_topology():
    classes = {name for name in vars(inputs) if name.endswith("Args") and not name.startswith("_")}
    assert "TopologyArgs" in classes
    assert classes - set(dir(talos_stacks)) == set(), "add these to talos_stacks/__init__.py"
