"""The resources of a foundation, and of a cluster that uses one."""

from collections.abc import Mapping
from functools import cache
from typing import Any

import pulumi
import pytest
from talos_stacks.components.stack import assemble
from talos_stacks.components.state.migrations import StateReader

from tests.components.mocked import Request, plain, registered, requests, run_program
from tests.components.scaleway import SECRETS, of_kind, outputs
from tests.topology.samples import ID, staging
from tests.topology.stacks import ROOT, cluster, valid

pytestmark = pytest.mark.slow

Resources = Mapping[tuple[str, str], Mapping[str, Any]]


@cache
def full_foundation() -> Resources:
    return registered(None, foundation=staging(), secrets=SECRETS, outputs=outputs)


@cache
def foundation_requests() -> Mapping[tuple[str, str], Request]:
    return requests(None, foundation=staging(), secrets=SECRETS, preview=True)


def test_database_is_reachable_only_from_private_network() -> None:
    (instance,) = of_kind(full_foundation(), "Instance").values()
    assert instance["privateNetwork"] == {"pnId": "network-id", "enableIpam": True}
    assert "loadBalancer" not in instance
    assert (instance["engine"], instance["nodeType"]) == ("PostgreSQL-16", "DB-DEV-S")


def test_password_is_set_on_user_before_secret() -> None:
    assert of_kind(full_foundation(), "Password")["password"] == {"version": 1}
    user, secret = of_kind(full_foundation(), "User")["app"], of_kind(full_foundation(), "Version")["password"]
    assert plain(user["password"]) == plain(secret["data"]) == "a-password" != user["password"]
    (user_dependency,) = (
        urn for urn in foundation_requests()["Version", "password"].dependencies if "/user:User::" in urn
    )
    assert user_dependency in foundation_requests()["Privilege", "app"].dependencies


def test_only_data_and_its_network_are_protected() -> None:
    protected = {key for key, request in foundation_requests().items() if request.protect}
    assert protected == {
        *(("Instance", "instance"), ("Database", "app"), ("Privilege", "app"), ("PrivateNetwork", "network")),
        *(("Vpc", "vpc"), ("Bucket", "uploads"), ("Namespace", "registry"), ("Secret", "session-key")),
    }


def test_guard_depends_on_network_gateway_and_database() -> None:
    depends_on = {
        urn.rpartition("::")[0].rpartition(":")[2] for urn in foundation_requests()["Guard", "guard"].dependencies
    }
    assert {"PrivateNetwork", "GatewayNetwork", "Privilege"} <= depends_on


def test_database_without_address_waits_for_the_gateway_address() -> None:
    raw = staging()
    database = requests(None, foundation=raw, secrets=SECRETS, preview=True)["Instance", "instance"]
    assert [urn for urn in database.dependencies if urn.endswith(":Ip::gateway")]
    assert database.object["privateNetwork"]["enableIpam"]


def test_omitted_parts_create_no_resources() -> None:
    registry_only = {key: value for key, value in staging().items() if key in ("name", "project", "zone", "registry")}
    created = registered(None, foundation=registry_only, secrets=SECRETS, outputs=outputs)
    assert {kind for kind, _ in created if kind[0].isupper()} == {"Foundation", "Namespace"}


def test_existing_parts_are_read_instead_of_created() -> None:
    raw = staging()
    raw["network"]["id"] = raw["registry"]["id"] = raw["secrets"]["session-key"]["id"] = ID
    raw["gateway"] = {"address": "203.0.113.10", "id": ID}
    raw["database"] = {"id": ID, "password": {"secret": ID}}
    raw["buckets"] = {"uploads": {"id": "of-before"}}
    registrations = requests(None, foundation=raw, secrets=SECRETS, preview=True)
    created = {kind for kind, _ in registrations}
    assert not {"PrivateNetwork", "PublicGateway", "Instance", "Namespace", "Bucket", "Secret"} & created
    assert {"User", "Password", "Version", "Privilege", "Guard"} <= created


def test_cluster_on_foundation_creates_no_network() -> None:
    created = registered(cluster(ROOT / "Pulumi.staging.yaml"), secrets=SECRETS, outputs=outputs)
    assert not {"Vpc", "PrivateNetwork", "PublicGateway", "GatewayNetwork"} & {kind for kind, _ in created}
    assert {nic["privateNetworkId"] for nic in of_kind(created, "PrivateNic").values()} == {f"fr-par/{ID}"}
    assert all(address["tags"] == ["talos-stacks", "stack=staging"] for address in of_kind(created, "Ip").values())


def test_port_forwards_use_the_foundation_gateway() -> None:
    topology = cluster(ROOT / "Pulumi.staging.yaml")
    topology["platform"]["talosApi"] = {"open": True}
    rules = of_kind(registered(topology, secrets=SECRETS, outputs=outputs), "PublicGatewayPatRule").values()
    assert {rule["gatewayId"] for rule in rules} == {f"fr-par-1/{ID}"}


def test_cluster_can_use_foundation_in_same_stack() -> None:
    topology = cluster(ROOT / "Pulumi.staging.yaml")
    topology["platform"]["foundation"] = "staging"
    created = registered(topology, foundation=staging(), secrets=SECRETS, outputs=outputs)
    assert len(of_kind(created, "PrivateNetwork")) == 1 and not of_kind(created, "StackReference")
    assert {nic["privateNetworkId"] for nic in of_kind(created, "PrivateNic").values()} == {"network-id"}


def test_cluster_that_mismatches_foundation_is_rejected() -> None:
    topology = cluster(ROOT / "Pulumi.staging.yaml")
    topology["platform"]["gateway"]["address"] = "203.0.113.99"
    with pytest.raises(pulumi.RunError, match=r"platform\.gateway\.address: 203.0.113.99 differs from the foundation"):
        registered(topology, secrets=SECRETS, outputs=outputs)
    topology["platform"]["foundation"] = "staging"
    with pytest.raises(pulumi.RunError, match=r"platform\.foundation: staging is this stack, which has no foundation"):
        registered(topology, secrets=SECRETS, outputs=outputs)


def test_foundation_and_cluster_errors_are_reported_together() -> None:
    invalid = valid("scaleway", lambda raw: raw["versions"].pop("talos"))
    with pytest.raises(pulumi.RunError) as caught:
        registered(invalid, foundation=staging(lambda raw: raw.pop("zone")), secrets=SECRETS)
    assert "foundation.zone: is missing" in str(caught.value) and "versions.talos: is missing" in str(caught.value)


def test_failed_update_of_a_foundation_needs_a_refresh(monkeypatch: pytest.MonkeyPatch) -> None:
    kind = "scaleway:databases/instance:Instance"
    urn = f"urn:pulumi:staging::talos-stacks::{kind}::database"
    failed = {"urn": urn, "type": kind, "initErrors": [f"updating {urn}: 1 error occurred:\n\t* over quota\n\n"]}
    monkeypatch.setattr(StateReader, "resources", [failed])
    with pytest.raises(pulumi.RunError, match="Instance database: over quota\nfix the cause"):
        registered(None, foundation=staging(), secrets=SECRETS)


def test_other_postgresql_version_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    kind = "scaleway:databases/instance:Instance"
    instance = {"urn": f"urn:pulumi:staging::talos-stacks::{kind}::instance", "type": kind}
    monkeypatch.setattr(StateReader, "resources", [instance | {"outputs": {"engine": "PostgreSQL-16"}}])
    requests(None, foundation=staging(), secrets=SECRETS, preview=True)
    newer = staging(lambda raw: raw["database"].update(postgresql=17))
    with pytest.raises(pulumi.RunError, match=r"database.postgresql: 17 differs from the database's version 16"):
        requests(None, foundation=newer, secrets=SECRETS, preview=True)


def test_fixed_database_address_is_kept_with_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    raw = staging(lambda raw: raw["database"].update(address="172.16.20.3"))
    database = requests(None, foundation=raw, secrets=SECRETS, preview=True)["Instance", "instance"]
    assert database.object["privateNetwork"]["ipNet"] == "172.16.20.3/24"
    (warning,) = warnings
    assert warning.startswith("foundation.database.address: 172.16.20.3 is unknown to Scaleway's IPAM")


@pytest.mark.parametrize(
    ("stored", "address", "is_known"),
    [
        ({"enableIpam": True}, None, True),
        ({"enableIpam": True}, "172.16.20.3", False),
        ({"enableIpam": True, "pnId": "other"}, None, False),
        ({"ipNet": "172.16.20.3/24"}, "172.16.20.3", True),
        ({"ipNet": "172.16.20.3/24"}, None, False),
    ],
)
def test_preview_hides_database_address_that_changes(stored, address, is_known, monkeypatch):
    kind = "scaleway:databases/instance:Instance"
    inputs = {"privateNetwork": {"pnId": "fr-par/network-id", **stored}}
    instance = {"urn": f"urn:pulumi:staging::talos-stacks::{kind}::instance", "type": kind, "inputs": inputs}
    monkeypatch.setattr(StateReader, "resources", [instance])
    raw = staging(lambda raw: raw["database"].update({"address": address} if address else {}))

    async def program():
        assert await (await assemble())["foundation"].is_known() is is_known

    secrets = {f"talos-stacks:{key}": value for key, value in SECRETS.items()}
    run_program(program, config={"talos-stacks:foundation": raw}, secrets=secrets, preview=True)
