"""The entries in tests/suites.py name real tests and leave no package out of ``make test``."""

import re

from tests.checkout import ROOT
from tests.suites import FAST, INTEGRATION, KUBEADM, LONGEST, REAL_KUBERNETES, suite_of, suites_in


def ids_in(folder):
    return [
        f"{path.relative_to(ROOT).as_posix()}::{name}"
        for path in folder.rglob("test_*.py")
        for name in re.findall(r"^(?:async )?def (test_\w+)", path.read_text(), re.MULTILINE)
    ]


def test_every_entry_matches_a_test():
    ids = ids_in(ROOT / "tests")
    entries = (*INTEGRATION, *FAST, *REAL_KUBERNETES, *KUBEADM, *LONGEST)
    assert [entry for entry in entries if not any(test.startswith(entry) for test in ids)] == []


def test_no_test_is_in_a_file_that_its_suite_skips():
    assert [test for test in ids_in(ROOT / "tests") if suite_of(test) not in suites_in(test.partition("::")[0])] == []


def test_fast_suite_covers_every_tested_package_the_contract_and_whole_stacks():
    packages = {path.parent.name for path in ROOT.glob("talos_stacks/*/__init__.py")} | {"components", "tools"}
    folders = packages - {"deprecated"} | {"compatibility", "contract", "e2e"}  # tests/compatibility covers deprecated.
    suites = {name: set(map(suite_of, ids_in(ROOT / "tests" / name))) for name in folders}
    assert [name for name in suites if "fast" not in suites[name]] == []
