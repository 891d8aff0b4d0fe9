"""Which setting makes an update erase a foundation's data or cut off a cluster.

test_foundation_changes.py shows that such a finding stops the program.
"""

import re
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.foundation import changes
from talos_stacks.components.foundation.changes import Deletions

from talos_stacks.core import tokens
from talos_stacks.engine import invocation
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.topology.platforms.scaleway.foundation import Foundation, bucket_name, registry_name
from tests.topology.samples import ID, PROJECT, staging

EXAMPLE = staging()
SETTINGS = Foundation.model_validate(EXAMPLE)
NETWORK = EXAMPLE["network"]
GATEWAY = EXAMPLE["gateway"]
FOUNDATION = f"urn:pulumi:staging::talos-stacks::{tokens.FOUNDATION}"
OTHER = "aaaa5a72-1c48-4b6f-b0d9-e27a6c8f4513"
TAINTED = {"taint": True}
EXTERNAL = {"external": True}


def part(kind, key, **outputs):
    return {
        "urn": f"{FOUNDATION}${kind}::{key}",
        "type": kind,
        "id": f"fr-par/{ID}",
        "provider": f"{FOUNDATION}$pulumi:providers:scaleway::staging::fr-par/{ID}",
        "protect": True,
        "outputs": {"region": "fr-par", "projectId": PROJECT, **outputs},
    }


STATE = {
    "provider": part("pulumi:providers:scaleway", "staging"),
    "bucket": part(tokens.SCALEWAY_BUCKET, "uploads", name=bucket_name(SETTINGS, "uploads")),
    "registry": part(tokens.SCALEWAY_REGISTRY, "registry", name=registry_name(SETTINGS)),
    "secret": part(tokens.SCALEWAY_SECRET, "session-key", name="staging-session-key"),
    "instance": part(tokens.SCALEWAY_DATABASE, "main"),
    "database": part(tokens.SCALEWAY_LOGICAL_DATABASE, "app"),
    "vpc": part(tokens.SCALEWAY_VPC, "vpc"),
    "network": part(tokens.SCALEWAY_PRIVATE_NETWORK, "network", ipv4Subnet=NETWORK, vpcId=f"fr-par/{ID}"),
    "gateway": part(tokens.SCALEWAY_GATEWAY, "gateway", zone="fr-par-1", ipId=f"fr-par-1/{GATEWAY['ip']}"),
    "attachment": part(tokens.SCALEWAY_GATEWAY_NETWORK, "gateway"),
    "guard": part(tokens.GUARD, "guard", gateway=f"fr-par/{ID}"),
}
EXISTING_GATEWAY = {"address": GATEWAY["address"], "id": ID}
OTHER_IP = {"gateway": GATEWAY | {"ip": OTHER}}
CASES = {
    "no change": ({}, {}, []),
    "no bucket": ({"buckets": None}, {}, ["buckets.uploads"]),
    "no registry": ({"registry": None}, {}, ["registry"]),
    "no secret": ({"secrets": None}, {}, ["secrets.session-key"]),
    "no database": ({"database": None}, {}, ["database"] * 2),
    "name": ({"name": "shared"}, {}, ["name"] * 2),
    "project": ({"project": OTHER}, {}, ["project"] * 6),
    "region": ({"zone": "nl-ams-1"}, {}, ["zone"] * 6),
    "zone": ({"zone": "fr-par-2"}, {}, ["zone"]),
    "name of the database": ({"database": EXAMPLE["database"] | {"name": "shop"}}, {}, ["database.name"]),
    "own ID": ({"registry": {"id": ID}}, {}, []),
    "another ID": ({"registry": {"id": OTHER}}, {}, ["registry.id"]),
    "unknown outputs": ({}, {"secret": {"outputs": {}}}, []),
    "tainted database": ({}, {"database": TAINTED}, ["database"]),
    "tainted VPC": ({}, {"vpc": TAINTED}, ["network"]),
    "tainted attachment": ({}, {"attachment": TAINTED}, ["gateway"]),
    "no network": ({"network": None, "gateway": None, "database": None}, {"instance": None}, ["network"]),
    "subnet": ({"network": {"subnet": "172.16.20.0/23"}}, {}, ["network.subnet"]),
    "existing network": ({"network": NETWORK | {"id": ID}}, {"network": EXTERNAL, "vpc": None}, []),
    "existing network loses its ID": ({}, {"network": EXTERNAL}, ["network.id"]),
    "existing VPC": ({"network": NETWORK | {"vpc": ID}}, {"vpc": None}, []),
    "existing VPC loses its ID": ({}, {"vpc": None}, ["network.vpc"]),
    "no gateway": ({"gateway": None}, {}, ["gateway"]),
    "new gateway": ({}, {"gateway": None, "attachment": None}, []),
    "own gateway without an attachment": ({"gateway": None}, {"attachment": None}, ["gateway"]),
    "missing attachment": ({}, {"attachment": None}, []),
    "gateway that others attached": ({"gateway": None}, {"gateway": EXTERNAL, "attachment": None}, []),
    "existing gateway": ({"gateway": EXISTING_GATEWAY | {"inside": GATEWAY["inside"]}}, {"gateway": EXTERNAL}, []),
    "detached gateway": (
        {"gateway": EXISTING_GATEWAY, "network": NETWORK | {"id": ID}},
        {"gateway": EXTERNAL},
        ["gateway.inside"],
    ),
    "IP": (OTHER_IP, {}, ["gateway.ip"]),
    "IP without a guard": (OTHER_IP, {"guard": None}, ["gateway.ip"]),
    "IP without an attachment": (OTHER_IP, {"attachment": None}, ["gateway.ip"]),
    "IP after a failed update": (OTHER_IP, {"attachment": {"id": OTHER}}, []),
}


@pytest.fixture(autouse=True)
def in_use(monkeypatch):
    monkeypatch.setattr(changes, "count_addresses", AsyncMock(return_value={"shop": 1}))
    monkeypatch.setattr(pulumi, "get_stack", lambda: "staging")
    monkeypatch.setattr(invocation, "invocations", lambda _: [])


async def rejections(keys, entries):
    """Check the example with other keys, against a state with changed entries. None removes a key or an entry."""
    settings = Foundation.model_validate({key: value for key, value in (EXAMPLE | keys).items() if value is not None})
    state = StateIndex(STATE[name] | entries.get(name, {}) for name in STATE if entries.get(name, {}) is not None)
    config = Mock(require_secret=lambda _: AsyncMock())
    findings = [*changes.check_erasures(settings, state), *await changes.check_network_users(settings, state, config)]
    return [*map(str, findings)]


@pytest.mark.parametrize(("keys", "entries", "causes"), CASES.values(), ids=CASES)
async def test_each_deletion_is_rejected_with_the_key_that_causes_it(keys, entries, causes):
    assert [re.search(r"foundation\.(\S+):", error)[1] for error in await rejections(keys, entries)] == causes


@pytest.mark.parametrize(("name", "count"), [("bucket", 1), ("provider", 6)])
async def test_requested_replacement_names_what_withdraws_the_request(monkeypatch, name, count):
    errors = await rejections({}, {name: TAINTED})
    assert len(errors) == count and all(f"untaint '{STATE[name]['urn']}'" in error for error in errors)
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", STATE[name]["urn"])
    errors = await rejections({}, {})
    assert len(errors) == count and all("--replace" in error for error in errors)
    assert ("provider" in errors[0]) is (name == "provider")


def test_missing_network_and_gateway_have_one_cause_each():
    deletions = Deletions(SETTINGS.model_copy(update={"network": None, "gateway": None}), StateIndex(STATE.values()))
    causes = [*deletions.of_network(StateResource.of(STATE["network"])), *deletions.of_gateway()]
    assert [cause.path for cause in causes] == [("network",), ("gateway",)]
