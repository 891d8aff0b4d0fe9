"""The entries in tests/suites.py name real tests and leave no package out of ``make test``."""

import re

from tests.suites import FAST, INTEGRATION, suite_of
from tests.test_architecture import ROOT


def ids_in(folder):
    return [
        f"{path.relative_to(ROOT).as_posix()}::{name}"
        for path in folder.rglob("test_*.py")
        for name in re.findall(r"^(?:async )?def (test_\w+)", path.read_text(), re.MULTILINE)
    ]


def test_every_entry_matches_a_test():
    ids = ids_in(ROOT / "tests")
    assert [entry for entry in (*INTEGRATION, *FAST) if not any(test.startswith(entry) for test in ids)] == []


def test_fast_suite_covers_every_tested_package_the_contract_and_whole_stacks():
    folders = {path.name for path in (ROOT / "tests").iterdir() if (ROOT / path.name / "__init__.py").exists()}
    suites = {name: set(map(suite_of, ids_in(ROOT / "tests" / name))) for name in (*folders, "contract", "stack")}
    assert folders and [name for name in suites if "fast" not in suites[name]] == []
