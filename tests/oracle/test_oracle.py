"""Compare our machinery package with Talos's Go library: identical output, acceptance and validation results."""

import json
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Any

import pytest
import yaml

from tests.oracle import corpus, structure
from tests.oracle.compare import Difference, GenerateCase, ParseCase, differences
from tests.search.seeds import cases

pytestmark = pytest.mark.needs("talos-library")

LISTED: list[dict[str, Any]] = yaml.safe_load((Path(__file__).parent / "differences.yaml").read_text(encoding="utf-8"))
_MAX_REPORTED = 20

RecordProperty = Callable[[str, object], None]


def compare(pairs: Sequence[GenerateCase | ParseCase], record_property: RecordProperty) -> None:
    """Assert that only the listed differences occur, and record the number of cases."""
    record_property("pairs", len(pairs))
    unexpected = [difference for difference in differences(pairs) if not is_listed(difference)]
    details = [
        f"{difference.name}\n  {difference.description}\n  {difference.question.get('patches', 'the text alone')}"
        for difference in unexpected
    ]
    assert not unexpected, f"{len(unexpected)} of {len(pairs)} differ:\n" + "\n".join(details[:_MAX_REPORTED])


def is_listed(difference: Difference) -> bool:
    """Return whether differences.yaml lists this difference, exactly or by pattern."""
    patches = difference.question.get("patches", [difference.question.get("read")])
    return any(entry["patches"] == patches or _is_like(entry.get("like"), patches) for entry in LISTED)


def _is_like(pattern: str | None, patches: list[str]) -> bool:
    return pattern is not None and any(re.search(pattern, patch) for patch in patches)


def test_recorded_cases_match_the_library(record_property: RecordProperty) -> None:
    compare(corpus.recorded_cases(), record_property)


def test_example_stacks_match_the_library(record_property: RecordProperty) -> None:
    compare(corpus.stack_cases(), record_property)


def test_yaml_samples_in_tests_match_the_library(record_property: RecordProperty) -> None:
    compare(corpus.sample_cases(), record_property)


def test_multi_document_validation_matches_the_library(record_property: RecordProperty) -> None:
    compare(corpus.document_cases(), record_property)


def test_list_item_deletion_matches_the_library(record_property: RecordProperty) -> None:
    compare(corpus.deletion_cases(), record_property)


def test_encryption_modes_match_the_library(record_property: RecordProperty) -> None:
    compare(corpus.encryption_cases(), record_property)


@cases(every_submission=1, release=6)
def test_random_patches_match_the_library(dice: Random, record_property: RecordProperty) -> None:
    compare(corpus.random_cases(dice.getrandbits(32), 700), record_property)


@cases(every_submission=1, release=6)
def test_merged_documents_match_the_library(dice: Random, record_property: RecordProperty) -> None:
    compare(corpus.merge_cases(dice.getrandbits(32), 400), record_property)


@pytest.mark.parametrize("step", [20, pytest.param(1, marks=pytest.mark.search)])
def test_yaml_url_and_cel_edge_cases_match_the_library(step: int, record_property: RecordProperty) -> None:
    compare(corpus.edge_cases(step), record_property)


@pytest.mark.parametrize("minor", structure.TABLES)
def test_structure_table_matches_the_library_types(minor: str) -> None:
    text = (structure.FOLDER / f"{minor}.json").read_text(encoding="utf-8")
    kinds = {name.removeprefix("document ") for name in json.loads(text)["structures"]}
    assert structure.format_table(structure.table(minor, {"v1alpha1", *kinds})) == text, "make structure"


def test_listed_differences_still_differ() -> None:
    for entry in LISTED:
        pairs: list[GenerateCase | ParseCase] = [*corpus.patch_cases("listed", *entry["patches"])]
        pairs += corpus.parse_cases("listed", entry["patches"][0])
        assert entry["reason"] and differences(pairs), f"this entry no longer differs; remove it: {entry}"
