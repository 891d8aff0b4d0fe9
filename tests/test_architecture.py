"""Architecture rules that the contracts in importlinter.toml cannot express."""

import ast
import re
import sys
import tomllib
from functools import cache
from itertools import pairwise
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
CONFIG = tomllib.loads((ROOT / "importlinter.toml").read_text())["tool"]["importlinter"]
PACKAGES = CONFIG["root_packages"]
PROTECTED = [contract for contract in CONFIG["contracts"] if contract["type"] == "protected"]
STARTS = {
    "talos_stacks": {"cli", "engine", "lab", "provider"},
    "lab": {"engine", "cli", "provider"},
    "bench": {"engine", "cli", "lab"},
}
"""The other packages that a package may start as a process."""
POSIX_MODULES = {"fcntl", "grp", "posix", "pty", "pwd", "resource", "syslog", "termios", "tty"}
POSIX_NAMES = {"O_CLOEXEC", "O_NOFOLLOW", "fchmod", "fork", "getuid", "killpg", "mkfifo", "setsid", "statvfs", "uname"}


def files(*modules):
    """Return the source files of packages or modules, without generated code."""
    places = [ROOT / module.replace(".", "/") for module in modules]
    found = (path for place in places for path in (*place.rglob("*.py"), place.with_suffix(".py")))
    return sorted(path for path in found if path.exists() and "gen" not in path.relative_to(ROOT).parts)


@cache
def syntax(path):
    return list(ast.walk(ast.parse(path.read_text())))


def imports(*paths):
    nodes = [node for path in paths for node in syntax(path)]
    plain = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    return plain | {node.module for node in nodes if isinstance(node, ast.ImportFrom)}


def dependencies(*paths):
    """Return the top-level packages that files import, without the standard library."""
    return {module.partition(".")[0] for module in imports(*paths)} - sys.stdlib_module_names


_PACKAGE = "|".join(PACKAGES)
_PROGRAM = re.compile(
    rf"(?P<module>{_PACKAGE})(\.\w+)+$"  # "lab.world"
    rf"|(\S*/)?(?P<file>{_PACKAGE})/\S*\.py$"  # "lab/enter.py"
    rf"|.* -m (?P<command>{_PACKAGE})\b",  # "python -m lab"
    re.DOTALL,
)


def started_packages(path):
    """Yield the packages whose modules or files a file names in a string, which is how it starts a process."""
    for node in syntax(path):
        match node:
            case ast.Call(func=ast.Attribute(attr="run_module"), args=[ast.Constant(value=str(text)), *_]) if (
                text in PACKAGES
            ):
                yield text
            case ast.Constant(value=str(text)) if found := _PROGRAM.match(text):
                yield found["module"] or found["file"] or found["command"]
            case ast.BinOp(
                left=ast.BinOp(op=ast.Div(), right=ast.Constant(value=str(folder))),
                op=ast.Div(),
                right=ast.Constant(value=str(file)),
            ) if folder in PACKAGES and file.endswith(".py"):
                yield folder
            case ast.List(elts=words) | ast.Tuple(elts=words):
                yield from _after_m([word.value for word in words if isinstance(word, ast.Constant)])


def _after_m(words):
    for option, word in pairwise(words):
        if option == "-m" and word in PACKAGES:
            yield str(word)


@pytest.fixture(autouse=True, scope="module")
def release_syntax_trees():
    yield
    syntax.cache_clear()


def test_every_package_and_library_has_a_contract():
    packages = {path.parent.name for path in ROOT.glob("*/__init__.py")} - {"tests"}
    protected = {module for contract in PROTECTED for module in contract["protected_modules"]}
    assert packages == set(PACKAGES)
    assert (packages | dependencies(*files(*PACKAGES))) - protected == set()


def test_contracts_allow_only_imports_that_exist():
    unused = [
        (importer, module)
        for contract in PROTECTED
        for importer in contract["allowed_importers"]
        for module in contract["protected_modules"]
        if not any(f"{imported}.".startswith(f"{module}.") for imported in imports(*files(importer)))
    ]
    assert unused == []


def test_entry_scripts_import_only_the_program():
    """They are in no package, so import-linter does not read them."""
    assert dependencies(*files("__main__")) == {"components", "pulumi"}
    assert dependencies(*files("cli.new.project")) == {"talos_stacks"}


def test_packages_start_only_allowed_processes():
    started = [
        (str(path.relative_to(ROOT)), other)
        for package in (*PACKAGES, "__main__")
        for path in files(package)
        for other in set(started_packages(path)) - STARTS.get(package, set()) - {package}
    ]
    assert started == []


@pytest.mark.parametrize(
    "text",
    [
        '[sys.executable, "-m", "lab.engine"]',
        '["python3", "-P", "-m", "lab", *arguments]',
        '[sys.executable, str(ROOT / "lab" / "enter.py")]',
        '[sys.executable, f"{ROOT}/lab/enter.py"]',
        'f"{python} -m lab.world"',
        'runpy.run_module("lab.world")',
        'importlib.import_module("lab.world")',
    ],
)
def test_process_of_the_lab_is_detected(text, tmp_path):
    written = tmp_path / "written.py"
    written.write_text(f"command = {text}\n")
    assert list(started_packages(written)) == ["lab"]


def test_pure_packages_import_no_http_client():
    """import-linter cannot tell ``urllib.request`` from ``urllib.parse``."""
    (pure,) = (contract["source_modules"] for contract in CONFIG["contracts"] if contract["name"] == "pure packages")
    assert [path for path in files(*pure) if imports(path) & {"urllib.request", "http.client"}] == []


def test_program_uses_nothing_that_windows_lacks():
    def posix_only(path):
        names = {node.attr for node in syntax(path) if isinstance(node, ast.Attribute)}
        return imports(path) & POSIX_MODULES | names & POSIX_NAMES

    portable = set(files("__main__", *PACKAGES)) - set(files("lab", "bench", "engine.locks"))
    assert {path: posix_only(path) for path in portable if posix_only(path)} == {}


def test_decision_records_have_unique_numbers():
    numbers = [path.name[:4] for path in sorted((ROOT / "docs/adr").glob("[0-9]*.md"))]
    assert not [number for number, following in pairwise(numbers) if number == following]
