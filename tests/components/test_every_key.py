"""Every key of a stack file: another value of it changes something of a living cluster, or is said to do nothing."""

import copy
import itertools
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

import pulumi
import pytest
import yaml
from google.protobuf.json_format import MessageToDict

from components.changes.analysis import Edits
from components.nodes import PLATFORMS
from components.state.deployed import Record
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology.platforms import PLATFORMS as KINDS
from talos_stacks.topology.schema import stack_schema
from tests.components.changes.test_analysis import PARENT, ROOT, state
from tests.components.mocked import requests

_GIVEN = yaml.safe_load(Path(__file__).with_name("every_key.yaml").read_text())
_SCHEMA = stack_schema()
SILENT: Mapping[str, str] = _GIVEN["silent"]
"""Keys that have no word and no change, each with the reason."""
Place = tuple[str | int, ...]


def given(kind: str, part: str) -> dict[str, Any]:
    """What the file says for all platforms, and for one of them."""
    return {**_GIVEN[part], **_GIVEN["platforms"][kind].get(part, {})}


def stack(kind: str) -> Any:
    """The cluster that has every key, on a platform."""
    own, cluster = copy.deepcopy(_GIVEN["platforms"][kind]), copy.deepcopy(_GIVEN["stack"])
    cluster["platform"] = {"kind": kind, **own["platform"]}
    cluster["network"] |= own.get("network", {})
    cluster["zones"] = own.get("zones", cluster["zones"])
    for node in cluster["nodes"]:
        node |= copy.deepcopy(own["node"] | (own["worker"] if node["role"] == "worker" else {}))
    return cluster


def keys_of(schema: Any, around: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield every key that holds a value of its own, with `*` for an entry of a list or a name of one's own.

    ``around`` are the definitions that this one is in: data of one's own may hold such data again.
    """
    if not isinstance(schema, dict):
        return
    name = schema.get("$ref", "").rpartition("/")[2]
    if name and name not in around:
        yield from keys_of(_SCHEMA["$defs"][name], (*around, name))
    for key, each in schema.get("properties", {}).items():
        yield from [f"{key}.{inner}" for inner in keys_of(each, around)] or [key]
    for each in (
        schema.get("items"),
        schema.get("additionalProperties"),
        *schema.get("patternProperties", {}).values(),
    ):
        yield from (f"*.{inner}" for inner in keys_of(each, around))
    for each in itertools.chain(*(schema.get(word, ()) for word in ("anyOf", "allOf", "oneOf"))):
        yield from keys_of(each, around)


@cache
def keys(kind: str) -> frozenset[str]:
    return frozenset(keys_of(_SCHEMA["$defs"][kind]))


def places(kind: str) -> dict[str, Place]:
    """Return where the cluster has a value for each key, the last place of several."""
    found: dict[str, Place] = {}

    def look(value: Any, key: str, place: Place) -> None:
        if key in keys(kind):
            found[key] = place
        elif isinstance(value, list):
            for index, each in enumerate(value):
                look(each, f"{key}.*", (*place, index))
        elif isinstance(value, dict):
            for name, each in value.items():
                inner = f"{key}.{name}".lstrip(".")
                known = any(f"{each}.".startswith(f"{inner}.") for each in keys(kind))
                look(each, inner if known else f"{key}.*", (*place, name))

    look(stack(kind), "", ())
    return found


def edited(kind: str, key: str) -> Any:
    """The cluster with another value of a key."""
    cluster = stack(kind)
    if key in given(kind, "instead"):
        return cluster | given(kind, "instead")[key]
    *around, last = places(kind)[key]
    within = cluster
    for step in around:
        within = within[step]
    within.pop(_GIVEN["without"].get(key), None)
    if key in given(kind, "edits"):
        within[last] = given(kind, "edits")[key]
    elif isinstance(within[last], bool):
        within[last] = not within[last]
    elif isinstance(within[last], int):
        within[last] += 1
    elif isinstance(within[last], list) and len(within[last]) > 1:
        within[last].pop()
    else:
        del within[last]
    return cluster


def planned(cluster: Any) -> Plan:
    return make_plan(cluster, patches=ROOT / "patches")


@cache
def living(kind: str) -> tuple[Plan, list[dict[str, Any]]]:
    plan = planned(stack(kind))
    found = state(plan)
    found[0]["outputs"]["recoverFrom"] = "one.db.age"
    return plan, found


@cache
def assembled(kind: str) -> Any:
    return resources(stack(kind))


def resources(cluster: Any) -> Any:
    """What the engine compares: the inputs of each resource without those that it is told to ignore."""
    cluster = {key: value for key, value in cluster.items() if key not in ("bootstrap", "secrets")}  # they read files
    secrets = dict.fromkeys(("gitopsKey", "diskPassphrase", *KINDS[cluster["platform"]["kind"]].secrets), "key")
    asked = requests(cluster, secrets=secrets, preview=True)
    found = {}
    for key, request in asked.items():
        inputs: Any = MessageToDict(request.object)
        for ignored in request.ignoreChanges:
            steps: list[Any] = [int(step) if step.isdigit() else step for step in re.findall(r"\w+", ignored)]
            within, (*around, last) = inputs, steps
            for step in around:
                within = within[step] if isinstance(step, int) else within.get(step, {})
            within.pop(last, None)
        found[key] = inputs
    return found


@cache
def effect(kind: str, key: str) -> str:
    """What another value of a key does: a word for the kind of it, nothing where it has no effect and no word."""
    then, recorded = living(kind)
    cluster = edited(kind, key)
    try:
        now = planned(cluster)
    except PlanError as error:
        name = key.removesuffix(".*").rpartition(".")[2]
        assert all(name in line.partition(": ")[0] and "is missing" not in line for line in error.lines), error.lines
        return "refused"
    texts = [
        {name: [patch.text for patch in patches] for name, patches in plan.patches.items()} for plan in (then, now)
    ]
    if texts[0] != texts[1]:
        return "configuration"
    record = Record()
    record.read(pulumi.StateMigrationArgs(PARENT, copy.deepcopy(recorded)))
    other = now.topology.secrets.import_from not in (None, then.topology.secrets.import_from)
    imported = SecretsSource(Path(), authorities=frozenset({"another"})) if other else None
    edits = Edits(record, now, PLATFORMS[kind]().WORDS, imported)
    if edits.refused or edits.warnings or edits.notes:
        return "said"
    if resources(cluster) != assembled(kind):
        return "resources"
    return "said" if now.warnings != then.warnings else ""


CASES = [
    (kind, key)
    for kind in PLATFORMS
    for key in sorted((places(kind).keys() | given(kind, "instead").keys()) - _GIVEN["elsewhere"].keys())
]
ONCE = {key: kind for kind, key in CASES}
"""By key the one platform on which CI tries it."""


def test_the_stacks_have_every_key() -> None:
    known = {key for _, key in CASES} | _GIVEN["elsewhere"].keys()
    assert sorted(frozenset().union(*map(keys, PLATFORMS)) ^ known) == []


@pytest.mark.parametrize(
    ("kind", "key"),
    [pytest.param(*case, marks=[] if ONCE[case[1]] == case[0] else [pytest.mark.exhaustive]) for case in CASES],
)
def test_another_value_changes_something_or_is_said_to_change_nothing(kind: str, key: str) -> None:
    assert bool(effect(kind, key)) is (key not in SILENT)


COMMON = [key for key, count in Counter(key for _, key in CASES).items() if count == len(PLATFORMS)]


@pytest.mark.exhaustive
@pytest.mark.parametrize("key", COMMON)
def test_an_edit_does_the_same_on_every_platform(key: str) -> None:
    assert (len({effect(kind, key) for kind in PLATFORMS}) == 1) is (key not in _GIVEN["different"])
