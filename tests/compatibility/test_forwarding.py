"""The tables in ``deprecated/names.py`` forward every kind of move. The tests use a small example package."""

import shutil
import subprocess
import sys

import pytest

from tests.checkout import ROOT

FILES = {
    "__init__.py": "from talos_stacks import deprecated\ndeprecated.install()",
    "deprecated/names.py": """
COMMANDS = {}
MODULES = {
    "cli": "talos_stacks.cli",
    "talos_stacks.cli.check": "talos_stacks.commands.check",
    "talos_stacks.cli.project": "talos_stacks.cli.project.files",
    "talos_stacks.cli.status": "talos_stacks.commands.status",
}
NAMES = {"talos_stacks.cli.OLD": "talos_stacks.commands.check.VALUE", "talos_stacks.OLD": "talos_stacks.cli.OLD"}
""",
    "cli/__init__.py": "",
    "cli/project/__init__.py": "",
    "cli/project/files.py": "VALUE = 1",
    "cli/status/__pycache__/left-behind.pyc": "",
    "commands/__init__.py": "",
    "commands/check.py": "VALUE = 1\nif __name__ == '__main__': print(VALUE)",
    "commands/status/__init__.py": "",
    "commands/status/__main__.py": "print(1)",
    "commands/status/table.py": "VALUE = 1",
}


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    package = tmp_path_factory.mktemp("forwarding") / "talos_stacks"
    shutil.copytree(ROOT / "talos_stacks/deprecated", package / "deprecated", ignore=shutil.ignore_patterns("*.pyc"))
    for name, text in FILES.items():
        (package / name).parent.mkdir(parents=True, exist_ok=True)
        (package / name).write_text(text)

    def run(*arguments):
        command = [sys.executable, "-S", "-E", *arguments]
        return subprocess.run(command, cwd=package.parent, capture_output=True, text=True, check=False)

    return run


@pytest.mark.parametrize(
    "statement",
    [
        "from talos_stacks import OLD as VALUE",
        "from talos_stacks.cli import OLD as VALUE",
        "from cli import OLD as VALUE",
        "import talos_stacks.cli.check; VALUE = talos_stacks.cli.check.VALUE",
        "import talos_stacks.cli; VALUE = talos_stacks.cli.check.VALUE",
        "from talos_stacks.cli import check; VALUE = check.VALUE",
        "import cli.check; VALUE = cli.check.VALUE",
        "from cli.check import *",
        "from talos_stacks.cli.status.table import VALUE",
        "from cli.status import table; VALUE = table.VALUE",
        "from talos_stacks.cli.project import VALUE",
        "from cli.project import VALUE",
    ],
)
def test_old_name_resolves_and_warns_at_the_caller(python, statement):
    result = python("-c", f"import talos_stacks; {statement}; print(VALUE)")
    assert result.stdout == "1\n", result.stderr
    assert result.stderr.startswith("<string>:1: DeprecationWarning")


@pytest.mark.parametrize("module", ["talos_stacks.cli.check", "talos_stacks.cli.status"])
def test_old_module_runs(python, module):
    assert python("-m", module).stdout == "1\n"


def test_current_names_load_no_successor_and_do_not_warn(python):
    code = "from talos_stacks.cli import project; from talos_stacks.cli.project import files; import sys"
    result = python("-W", "error", "-c", f"{code}; print('talos_stacks.commands' in sys.modules)")
    assert (result.stdout, result.stderr) == ("False\n", "")


def test_unknown_name_is_an_import_error(python):
    assert "ImportError: cannot import name 'typo'" in python("-c", "from talos_stacks.cli import typo").stderr
