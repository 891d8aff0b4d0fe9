"""A Talos release with a published serious fault gets a warning with its source."""

import re
from pathlib import Path

import pytest

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, SUPPORT, defects_of
from tests.machineconfig.queries import findings_of
from tests.versions import CONTRACT_1_13


@pytest.mark.parametrize(
    ("changes", "start", "issue"),
    [
        ({"versions__talos": "v1.13.1"}, "versions.talos: v1.13.1 was withdrawn", 13312),
        (
            {"versions__talos": "v1.13.0", "images__default__talos": "v1.13.3"},
            "images.default.talos: v1.13.3 starts no control plane pod if",
            13445,
        ),
    ],
)
def test_faulty_release_is_reported_where_it_is_set(tmp_path, changes, start, issue):
    (warning,) = findings_of(tmp_path, "", versions=dict(CONTRACT_1_13), **changes)
    assert warning.startswith(f"warning: {start}")
    assert warning.endswith(f"/issues/{issue}); use the latest v1.13 release [release-defect]")


@pytest.mark.parametrize(
    ("talos", "contract", "warns"),
    [("v1.14.1", "v1.14", True), ("v1.14.1", "v1.13", False), ("v1.14.2", "v1.14", False)],
)
def test_defect_of_workload_isolation_is_reported_only_where_that_is_on(tmp_path, talos, contract, warns):
    findings = findings_of(tmp_path, "", versions__talos=talos, versions__contract=contract)
    assert ["/issues/14374" in line for line in findings] == [True] * warns


def test_manual_lists_every_defect():
    page = (Path(__file__).parents[2] / "docs/reference/versions.md").read_text()
    rows = re.findall(r"^\| (v[\d.]+) \|.*/issues/(\d+)", page, re.MULTILINE)
    table = [(f"{minor}.{bug.patch}", str(bug.issue)) for minor, record in SUPPORT.items() for bug in record.defects]
    assert rows == table


def test_recommended_release_has_no_defect():
    assert not defects_of(DEFAULT_TALOS)
