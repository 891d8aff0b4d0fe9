"""Changing any stack file key either changes a running cluster or produces a message."""

import copy
import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import pulumi
import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.changes.analysis import ERRORS, WARNINGS, analyze, describe
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.nodes import PLATFORMS

from talos_stacks.machineconfig import Plan, PlanError
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.platforms import PLATFORMS as KINDS
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.every_key import (
    _CASES_FILE,
    edited,
    keys,
    locations,
    one_platform_for_each,
    planned,
    reduced,
    section,
    stack,
)
from tests.components.mocked import requests

pytestmark = pytest.mark.slow

CREDENTIALS = [name for kind in KINDS.values() for name in kind.secrets]
SECRETS = dict.fromkeys(("gitopsKey", "diskPassphrase", *CREDENTIALS), "key")
SILENT: Mapping[str, str] = _CASES_FILE["silent"]
"""The keys whose change has no effect and produces no message, each with the reason."""


@cache
def deployed(kind: str) -> tuple[Plan, list[dict[str, Any]]]:
    plan = planned(stack(kind))
    result = deployed_resources(plan)
    result[0]["outputs"]["recoverFrom"] = "one.db.age"
    return plan, result


@cache
def original_resources(kind: str) -> Any:
    return resources(stack(kind))


def resources(cluster: Any) -> Any:
    """Return what Pulumi diffs: the inputs of each resource, without the ignored ones."""
    cluster = {key: value for key, value in cluster.items() if key not in ("bootstrap", "secrets")}  # they read files
    registrations = requests(cluster, secrets=SECRETS, preview=True)
    result = {}
    for key, request in registrations.items():
        inputs: Any = MessageToDict(request.object)
        for ignored in request.ignoreChanges:
            steps: list[Any] = [int(step) if step.isdigit() else step for step in re.findall(r"\w+", ignored)]
            container, (*parents, last) = inputs, steps
            for step in parents:
                container = container[step] if isinstance(step, int) else container.get(step, {})
            container.pop(last, None)
        result[key] = inputs
    return result


def patch_texts(plan: Plan) -> dict[str, list[str]]:
    return {name: [patch.text for patch in patches] for name, patches in plan.patches.items()}


def changes_patches(kind: str, key: str) -> bool:
    """Find the most common effect without the checks, which take most of the time."""
    try:
        plan, findings = unchecked_plan(load(edited(kind, key)), ROOT / "patches")
    except TopologyError:
        return False
    return not findings and patch_texts(plan) != patch_texts(deployed(kind)[0])


@cache
def reduced_resources(kind: str) -> Any:
    return resources(reduced(stack(kind), has_volumes=True))


def changes_reduced_stack(kind: str, key: str) -> bool:
    """Find the second most common effect with two of the four nodes."""
    try:
        return resources(reduced(edited(kind, key), has_volumes=True)) != reduced_resources(kind)
    except pulumi.RunError:
        return False


def effect(kind: str, key: str) -> str:
    """Return the kind of effect that changing a key has, or an empty string if it has none."""
    old_plan, old_state = deployed(kind)
    cluster = edited(kind, key)
    try:
        new_plan = planned(cluster)
    except PlanError as error:
        name = key.removesuffix(".*").rpartition(".")[2]
        assert all(name in line.partition(": ")[0] and "is missing" not in line for line in error.lines), error.lines
        return "rejected"
    if patch_texts(old_plan) != patch_texts(new_plan):
        return "configuration"
    record = DeployedState.of(StateIndex(copy.deepcopy(old_state)))
    has_new_source = new_plan.topology.secrets.import_from not in (None, old_plan.topology.secrets.import_from)
    imported = SecretsSource(Path(), ca_certificates=frozenset({"another"})) if has_new_source else None
    change = StackChange(record, new_plan, PLATFORMS[kind](), imported)
    if analyze(change, (*ERRORS, *WARNINGS)) or describe(change):
        return "message"
    if resources(cluster) != original_resources(kind):
        return "resources"
    return "message" if new_plan.warnings != old_plan.warnings else ""


CASES = [
    (kind, key)
    for kind in PLATFORMS
    for key in sorted((locations(kind).keys() | section(kind, "instead").keys()) - _CASES_FILE["elsewhere"].keys())
]


def test_cases_cover_every_schema_key() -> None:
    covered = {key for _, key in CASES} | _CASES_FILE["elsewhere"].keys()
    assert sorted(frozenset().union(*map(keys, PLATFORMS)) ^ covered) == []


@pytest.mark.parametrize(("kind", "key"), one_platform_for_each(CASES))
def test_changing_key_has_effect_or_message(kind: str, key: str) -> None:
    assert bool(changes_patches(kind, key) or changes_reduced_stack(kind, key) or effect(kind, key)) is (
        key not in SILENT
    )


@pytest.mark.search
@pytest.mark.parametrize("key", sorted({key for _, key in CASES}))
def test_key_has_an_effect_on_every_platform_and_a_common_key_has_the_same(key: str) -> None:
    effects = [effect(kind, key) for kind in PLATFORMS if (kind, key) in CASES]
    assert set(map(bool, effects)) == {key not in SILENT}
    if len(effects) == len(PLATFORMS):
        assert (len(set(effects)) == 1) is (key not in _CASES_FILE["different"])
