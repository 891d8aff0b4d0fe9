"""The table of durations takes only complete measurements, and keeps the scale of its machine."""

from dataclasses import replace

import pytest

from tests.durations import TABLE, Duration, Part, format_table, measure, parse_table, updated
from tests.junit import Case
from tests.suites import all_files

FILE = "tests/test_sharing.py"
FIRST = Case(FILE, "first", seconds=1.5, has_failed=False, skip_reason=None, properties={"tests": "2"})
SECOND = replace(FIRST, name="second", seconds=2)


def test_committed_table_is_as_the_command_writes_it():
    assert format_table(parse_table(TABLE.read_text())) == TABLE.read_text()


def test_exhaustive_tests_have_their_own_row_and_a_repeated_test_counts_once():
    exhaustive = replace(FIRST, name="third", seconds=60, properties={"tests": "1", "exhaustive": "True"})
    assert measure([replace(FIRST, seconds=9), FIRST, SECOND, exhaustive]) == {
        Part(FILE): Duration(3.5, 2),
        Part(FILE, is_exhaustive=True): Duration(60, 1),
    }


@pytest.mark.parametrize(
    "cases",
    [
        [FIRST],
        [FIRST, replace(SECOND, has_failed=True)],
        [replace(FIRST, skip_reason="no sops"), replace(SECOND, skip_reason="no sops")],
        [replace(FIRST, properties={})],
    ],
    ids=["partial", "failed", "skipped", "selected-by-id"],
)
def test_incomplete_run_measures_nothing(cases):
    assert measure(cases) == {}


def test_measurements_of_a_faster_machine_are_scaled():
    new, slower, *others = map(Part, all_files()[:12])
    table = dict.fromkeys([slower, *others], Duration(10, 1)) | {new: Duration(180, 1, is_estimate=True)}
    measured = dict.fromkeys(others, Duration(4, 1)) | {new: Duration(2, 3), slower: Duration(8, 1)}
    assert updated(table, measured) == table | {new: Duration(5, 3), slower: Duration(20, 1)}


def test_single_measurement_is_not_scaled_and_a_deleted_file_loses_its_row():
    table = {Part(FILE): Duration(10, 1), Part("tests/test_deleted.py"): Duration(1, 1)}
    assert updated(table, {Part(FILE): Duration(4, 1)}) == {Part(FILE): Duration(4, 1)}
