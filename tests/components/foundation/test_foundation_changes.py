"""A change that would erase a foundation's data or cut off its cluster stops before any resource is registered."""

import json
import re
from functools import cache

import httpx
import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.engine.erasures import confirmed_keys, descriptions_of, find_erasures
from talos_stacks.engine.preview import PreviewStep
from talos_stacks.platforms.scaleway.network_users import tags_for_stack
from talos_stacks.simulator.fake_providers.values import decode
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.erasures import FOUNDATION_DATA, is_foundation_data
from talos_stacks.state.report import ProgramReport
from tests.components.every_key import keys
from tests.components.mocked import Mocks, RecordingMonitor, requests
from tests.components.scaleway import SECRETS
from tests.simulator.scaleway_api import answer_with
from tests.topology.samples import ID, staging

OTHER = "aaaa5a72-1c48-4b6f-b0d9-e27a6c8f4513"
FOUNDATION = f"urn:pulumi:staging::talos-stacks::{tokens.FOUNDATION}"


def without_none(raw):
    if not isinstance(raw, dict):
        return raw
    return {key: without_none(value) for key, value in raw.items() if value is not None}


def preview(**changes):
    """Run the program with changed keys. A mapping is merged, and None removes a key."""
    raw = staging()
    for key, value in changes.items():
        raw[key] = raw[key] | value if isinstance(value, dict) else value
    return requests(None, foundation=without_none(raw), secrets=SECRETS, preview=True)


first_requests = cache(preview)


@pytest.fixture
def state(monkeypatch):
    """The deployed example foundation, by kind and name."""
    entries = {}
    for key, request in first_requests().items():
        parent = f"{FOUNDATION}${tokens.DATABASE}" if tokens.DATABASE in request.parent else FOUNDATION
        entries[key] = {
            "urn": f"{parent}${request.type}::{request.name}",
            "type": request.type,
            "id": f"fr-par/{ID}",
            "provider": f"{FOUNDATION}$pulumi:providers:scaleway::staging::fr-par/{ID}",
            "inputs": decode(request.object),
            "outputs": decode(request.object),
            "protect": request.protect,
            "replacementTrigger": request.replacement_trigger.string_value,
        }
    entries["Guard", "guard"]["outputs"]["gateway"] = f"fr-par/{ID}"
    monkeypatch.setattr(StateReader, "resources", entries.values())
    return entries


@pytest.fixture(autouse=True)
def addresses(monkeypatch):
    reserved = [{"tags": list(tags_for_stack("shop"))}]
    answer_with(monkeypatch, lambda _: httpx.Response(200, json={"ips": reserved, "total_count": len(reserved)}))
    return reserved


def assert_rejected(error, **changes):
    registered, register = [], RecordingMonitor.RegisterResource

    def record(monitor, request):
        registered.append(request.type)
        return register(monitor, request)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(RecordingMonitor, "RegisterResource", record)
        with pytest.raises(pulumi.RunError, match=error):
            preview(**changes)
    assert registered == [tokens.STACK, tokens.FOUNDATION]


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"registry": None}, "registry: is missing, which would erase the registry staging-2b6f0c1e with its images"),
        ({"secrets": None}, "secrets.session-key: is missing, which would erase the secret staging-session-key"),
        ({"name": "shared"}, "name: shared changes the name .* erase the registry"),
        ({"project": OTHER}, "project: .* erase the secret"),
        ({"zone": "nl-ams-1"}, "zone: nl-ams-1 is not in the region fr-par, which would erase the bucket"),
        ({"buckets": {"uploads": {"id": "other"}}}, "buckets.uploads.id: other differs .* erase the bucket"),
        ({"database": None}, "database: is missing, which would erase the database instance"),
        ({"database": {"name": "shop"}}, "database.name: shop differs from app, which would erase the database app"),
        ({"gateway": {"ip": OTHER}}, r"gateway.ip: .* take the gateway away from stack shop \(1 address\)"),
        ({"gateway": {"ip": None, "id": OTHER}}, "gateway.id: .* take the gateway away"),
        ({"gateway": None}, "gateway: is missing, which would take the gateway away"),
        ({"zone": "fr-par-2"}, "zone: fr-par-2 differs from fr-par-1, which would take the gateway away"),
        ({"network": {"subnet": "172.16.20.0/23"}}, "network.subnet: .* take the private network away"),
        ({"network": {"vpc": OTHER}}, "network.vpc: .* take the private network away"),
        ({"network": {"id": OTHER}}, "network.id: .* take the private network away"),
    ],
)
def test_harmful_change_is_rejected(state, changes, error):
    assert_rejected(error, **changes)


OTHER_VALUES = {
    "name": "shared",
    "project": OTHER,
    "zone": "nl-ams-1",
    "network.id": OTHER,
    "network.subnet": "172.16.20.0/23",
    "network.vpc": OTHER,
    "gateway.address": "203.0.113.11",
    "gateway.id": OTHER,
    "gateway.inside": "172.16.20.3",
    "gateway.ip": OTHER,
    "gateway.type": "VPC-GW-M",
    "database.address": "172.16.20.9",
    "database.backups.every": 12,
    "database.backups.keep": 3,
    "database.highAvailability": True,
    "database.id": OTHER,
    "database.name": "shop",
    "database.password.secret": OTHER,
    "database.password.version": 2,
    "database.postgresql": 17,
    "database.type": "DB-DEV-M",
    "database.user": "shop",
    "database.volume.iops": 15000,
    "database.volume.size": 20,
    "buckets.uploads.id": "other",
    "buckets.uploads.versioning": False,
    "registry.id": OTHER,
    "secrets.session-key.id": OTHER,
}
FORCING_INPUTS = ("engine", "instanceId", "name", "projectId", "region")
"""The inputs of the resources with data that the program sets, and whose change gives a resource another ID."""
REMOVALS = {".".join(key.split(".")[:length]): None for key in OTHER_VALUES for length in (1, 2) if "." in key}


def test_other_values_cover_every_key():
    assert {re.sub("uploads|session-key", "*", key) for key in OTHER_VALUES} == keys("foundation")


@pytest.mark.slow
@pytest.mark.parametrize(("key", "value"), [*OTHER_VALUES.items(), *REMOVALS.items()])
def test_no_key_erases_data(state, addresses, monkeypatch, key, value):
    addresses.clear()
    monkeypatch.setenv("PULUMI_OPTION_IGNORE_PROTECT", "true")
    raw = container = staging()
    *parents, last = key.split(".")
    for parent in parents:
        container = container.setdefault(parent, {})
    if last == "id":  # It excludes the keys of a new resource.
        container.update(dict.fromkeys(("ip", "type", "versioning")))
    container[last] = value
    data = {name: entry for name, entry in state.items() if is_foundation_data(StateResource.of(entry))}
    assert len(data) == len(FOUNDATION_DATA)
    try:
        registered = requests(None, foundation=without_none(raw), secrets=SECRETS, preview=True)
    except pulumi.RunError as error:
        assert "nothing was changed" in str(error)
        return
    for name, entry in data.items():
        inputs = decode(registered[name].object)
        forcing = [item for item in FORCING_INPUTS if (name[0], item) not in (("Instance", "name"), ("Secret", "name"))]
        assert [inputs.get(item) for item in forcing] == [entry["inputs"].get(item) for item in forcing]


@pytest.mark.parametrize("kind", ["Namespace", "PublicGateway", "GatewayNetwork", "PrivateNetwork", "Vpc", "scaleway"])
def test_requested_replacement_is_rejected(state, monkeypatch, kind):
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", f"**:{kind}::*")
    assert_rejected("leave it out of --replace")


def test_changes_that_delete_nothing_are_accepted(state):
    assert ("Guard", "guard") in preview(gateway={"type": "VPC-GW-M"}, registry={"id": ID}, secrets={"other": {}})


@pytest.mark.parametrize("reason", ["unused", "deleted", "replaced by a failed update"])
def test_gateway_can_get_another_address(state, addresses, reason):
    if reason == "unused":
        addresses.clear()
    elif reason == "deleted":
        del state["PublicGateway", "gateway"], state["GatewayNetwork", "gateway"]
    else:
        state["GatewayNetwork", "gateway"]["id"] = OTHER
    assert preview(gateway={"ip": OTHER})["PublicGateway", "gateway"].object["ipId"].endswith(OTHER)


def test_gateway_stays_if_its_users_are_unknown(state, monkeypatch):
    answer_with(monkeypatch, lambda _: httpx.Response(403, json={"message": "insufficient permissions"}))
    assert_rejected("cannot check whether a cluster uses the foundation", gateway=None)


def test_state_of_an_earlier_release_counts_as_protected(state, monkeypatch):
    state["Namespace", "registry"] |= {"protect": False, "replacementTrigger": None}
    assert_rejected("without this change, and then `.*pulumi state unprotect", registry=None)
    monkeypatch.setenv("PULUMI_OPTION_IGNORE_PROTECT", "true")
    assert_rejected("would erase the registry", registry=None)


def test_unprotected_data_is_erased_only_if_the_plan_listed_it(state, monkeypatch):
    registry = state["Namespace", "registry"]
    registry["protect"] = False
    monkeypatch.setenv(CONFIRMED_ERASURES, "")
    assert_rejected("the registry .* was not deleted, because the plan of this update did not list", registry=None)
    step = PreviewStep("delete", "scaleway", "Namespace", "registry", (), {}, {}, resource=StateResource.of(registry))
    erasures = find_erasures([step], StateIndex(state.values()), ProgramReport())
    assert descriptions_of(erasures) == ["foundation: the registry staging-2b6f0c1e with its images is deleted"]
    monkeypatch.setenv(CONFIRMED_ERASURES, confirmed_keys(erasures))
    assert ("Namespace", "registry") not in preview(registry=None)


def test_protection_follows_a_saved_plan(state, tmp_path, monkeypatch):
    planned = {("Namespace", "registry"): False, ("Secret", "session-key"): True}
    goals = {state[key]["urn"]: {"goal": {"protect": value}} for key, value in planned.items()}
    (tmp_path / "plan.json").write_text(json.dumps({"resourcePlans": goals}))
    monkeypatch.setenv("PULUMI_OPTION_PLAN", str(tmp_path / "plan.json"))
    monkeypatch.setattr(pulumi.runtime, "invoke_async", None)  # A function would need a provider that the plan lacks.
    assert {key: request.protect for key, request in preview().items() if key in planned} == planned


def test_renamed_foundation_gets_its_state_through_an_alias(monkeypatch):
    old = f"{FOUNDATION}::before"
    monkeypatch.setattr(Mocks, "call", lambda *_: ({"outputs": {old: {"type": tokens.FOUNDATION}}}, []))
    assert [alias.urn for alias in preview()["Foundation", "staging"].aliases] == [old]
