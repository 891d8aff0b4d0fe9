"""The stack file's JSON schema is up to date, accepts valid stacks and rejects invalid keys and values."""

import json
from pathlib import Path

import pytest
from jsonschema import Draft7Validator

from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.schema import stack_schema
from tests.topology.stacks import CLUSTER_KEY, ROOT, read, stack_files, valid

STACKS = sorted(ROOT.glob("Pulumi.*.yaml"))


@pytest.fixture(scope="module")
def validator() -> Draft7Validator:
    Draft7Validator.check_schema(stack_schema())
    return Draft7Validator(stack_schema())


def test_published_schema_is_up_to_date() -> None:
    published = json.loads((ROOT / "docs" / "stack.schema.json").read_text())
    assert published == stack_schema(), "run make schema"


@pytest.mark.parametrize("file", [*STACKS, *stack_files("valid"), *stack_files("warned")], ids=lambda file: file.stem)
def test_schema_accepts_every_valid_stack(validator: Draft7Validator, file: Path) -> None:
    assert [error.message for error in validator.iter_errors(read(file))] == []


@pytest.mark.parametrize(
    "name", ["unknown-key", "talos-endpoints", "missing-key", "unknown-role", "unquoted-version", "unknown-platform"]
)
def test_schema_rejects_invalid_keys_and_values(validator: Draft7Validator, name: str) -> None:
    file = next(file for file in stack_files("invalid") if file.stem == name)
    assert not validator.is_valid(read(file))


def test_schema_rejects_keys_of_other_platforms(validator: Draft7Validator) -> None:
    for kind, other in (("bare-metal", "cores"), ("proxmox", "installDisk")):
        raw = valid(kind)
        raw["nodes"][0][other] = 4
        assert not validator.is_valid({"config": {CLUSTER_KEY: raw}})


@pytest.mark.parametrize(
    ("settings", "is_valid"),
    [
        *((valid(kind), True) for kind in ("bare-metal", "proxmox")),
        ({"versions": {"talos": "v1.13.9"}, "platform": {"host": "pve"}, "nodes": [{"name": "a", "role": "db"}]}, True),
        ({"rollout": None, "images": {"gpu": None}, "network": {"cni": None}}, True),
        ({"versions": {"tallos": "v1.13.9"}}, False),
        ({"platform": {"kind": "bare-metal", "host": "pve"}}, False),
        ({"nodes": [{"role": "worker"}]}, False),
        ({"extends": 1}, False),
    ],
)
def test_shared_settings_may_be_incomplete(validator: Draft7Validator, settings: dict, is_valid: bool) -> None:
    assert validator.is_valid(settings) is is_valid
    assert validator.is_valid({"config": {CLUSTER_KEY: {"extends": "a.yaml", **settings}}}) is is_valid


def test_every_key_has_its_own_description() -> None:
    definitions = stack_schema()["$defs"]
    for name, model in definitions.items():
        for key, value in {} if name == "cluster" else model.get("properties", {}).items():
            assert value.get("description", "").endswith("."), f"{name}.{key}"


def test_every_platform_is_in_the_schema() -> None:
    assert set(PLATFORMS) <= set(stack_schema()["$defs"])
    assert all("platform" in stack_schema()["$defs"][kind]["properties"] for kind in PLATFORMS)


def test_example_stacks_reference_the_schema() -> None:
    for file in STACKS:
        assert file.read_text().startswith("# yaml-language-server: $schema=docs/stack.schema.json\n")
