"""What the provider makes of the flags and the state of a plain destroy. tests/e2e/test_repairs.py runs it."""

import asyncio
import errno
import json
import os
from unittest.mock import AsyncMock, Mock

import httpx
import psutil
import pytest
from pulumi.runtime.proto.provider_pb2 import ConfigureRequest

from talos_stacks.clients.talos import address_map
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import ANSWERING_NODES, DESTROY
from talos_stacks.engine import invocation
from talos_stacks.engine.destroy import plain
from talos_stacks.engine.plugin.server import Plugin, Servicer
from talos_stacks.engine.ports.port_keeper import PortKeeper
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.state.own_program import TOPOLOGY
from talos_stacks.state.proxmox import HostOutage
from talos_stacks.state.report import ProgramReport
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.states import secret
from tests.e2e.support.small import small_cluster
from tests.lifecycle.updates import proxmox_host
from tests.lifecycle.updates.proxmox_host import ProxmoxHost, platform
from tests.network import mock_http
from tests.state.entries import behind_gateway, configured, membership, migrating, resource

PROVIDER = resource("pulumi:providers:talos-lifecycle", "machines", id="provider")
NODE = configured("w-1", "127.0.10.21")
SECRETS = resource(tokens.SECRETS, "machine-secrets", protect=True)
DATABASE = {"urn": "urn:pulumi:lab::talos-stacks::a:b:Database::data", "type": "a:b:Database", "protect": True}
VM = resource(tokens.PROXMOX_VM, "w-1", tokens.PROXMOX_NODE, id="121", inputs={"vmId": 121}, outputs={"vmId": 121})
ON_HOST = (proxmox_host.PROVIDER, proxmox_host.POOL, proxmox_host.VM)


@pytest.fixture
def pulumi(tmp_path, monkeypatch):
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.report = ProgramReport(deletion_obstacles=[])
    yield pulumi
    assert pulumi.changes == []


@pytest.fixture
def host(monkeypatch):
    host = ProxmoxHost()
    mock_http(monkeypatch, host.respond)
    return host


@pytest.fixture
def connect(monkeypatch):
    monkeypatch.setattr("asyncio.open_connection", connect := AsyncMock(return_value=(None, Mock())))
    return connect


@pytest.fixture
def check(pulumi, connect, monkeypatch):
    """Check a destroy with these flags and variables, on a state with one node and these resources."""
    monkeypatch.setattr(psutil.Process, "environ", lambda _: {})

    def run(words="", *resources, cluster=None, provider="provider"):
        variables = dict(word.split("=") for word in words.split() if word.startswith("PULUMI_"))
        flags = [word for word in words.split() if not word.startswith("PULUMI_")]
        monkeypatch.setattr(os, "environ", variables | {"PATH": os.environ["PATH"]})
        command = invocation.Invocation(["destroy", "--stack", "acme/lab", *flags], None, pid=os.getpid())
        monkeypatch.setattr(invocation, "_invocations_of", lambda _: [command])
        pulumi.resources = [PROVIDER, *NODE, *resources]
        pulumi.config["talos-stacks:cluster"] = {"objectValue": cluster}
        return plain.check_destroy("lab", provider)

    return run


@pytest.mark.parametrize(
    "words",
    [
        "--target a",
        "-yt a --target-dependents",
        "--exclude=a",
        "-xa",
        "PULUMI_OPTION_TARGET=a",
        "PULUMI_OPTION_EXCLUDE=a",
    ],
)
def test_partial_destroy_is_rejected(check, words):
    with pytest.raises(OperationError, match="would leave a part of the cluster"):
        check(f"{words} --ignore-protect")


@pytest.mark.parametrize(
    "words",
    [
        "",
        "--continue-on-error --skip-preview",
        "--exclude-protected",
        "PULUMI_OPTION_EXCLUDE_PROTECTED=true",
        "--ignore-protect --ignore-protect=false",
        "--message --ignore-protect",
        "PULUMI_OPTION_IGNORE_PROTECT=yes",
        "PULUMI_OPTION_IGNORE_PROTECT=",
        "PULUMI_OPTION_IGNORE_PROTECT=true --ignore-protect=false",
    ],
)
def test_one_protected_resource_keeps_the_whole_cluster(check, words):
    with pytest.raises(OperationError, match=r"are protected: Secrets machine-secrets\..* add --ignore-protect"):
        check(words, SECRETS)


@pytest.mark.parametrize("words", ["--ignore-protect", "PULUMI_OPTION_IGNORE_PROTECT=1 --target-dependents"])
def test_ignoring_the_protection_lifts_it_and_the_machines_must_be_those_of_the_state(check, words):
    assert check(words, SECRETS).roster.identities["w-1"][0].cluster == "real"


def test_protected_resource_outside_the_cluster_can_be_excluded_unless_it_needs_the_cluster(check):
    assert check("--exclude-protected", DATABASE).roster.identities
    for words, entry in (("", DATABASE), ("--exclude-protected", DATABASE | {"dependencies": [NODE[0]["urn"]]})):
        with pytest.raises(OperationError, match="are protected: Database data"):
            check(words, entry)


def test_checks_get_the_config_file_and_no_other_option(check):
    check("--config-file other.yaml PULUMI_OPTION_REFRESH=true")
    options = {name: value for name, value in os.environ.items() if name.startswith("PULUMI_OPTION_")}
    assert options == {"PULUMI_OPTION_CONFIG_FILE": "other.yaml"}


def test_state_of_another_stack_with_the_same_name_is_not_trusted(check):
    with pytest.raises(OperationError, match="is another stack"):
        check(provider="other")


@pytest.mark.parametrize("error", [TimeoutError(), ConnectionRefusedError(), OSError(errno.ENETUNREACH, "")])
@pytest.mark.parametrize("cluster", [None, small_cluster("bare-metal")], ids=["no config", "bare metal"])
def test_cluster_without_a_route_keeps_its_secrets(check, connect, cluster, error):
    assert check(cluster=cluster).answering == ["w-1"]
    connect.side_effect = error
    with pytest.raises(OperationError, match="stack rm acme/lab"):
        check(cluster=cluster)


def test_unfinished_kubeadm_migration_is_not_destroyed(check):
    old = {"node": "old-1", "address": "127.0.10.31", "kubeadm": True}
    with pytest.raises(OperationError, match="unfinished migration of old-1"):
        check("", membership("cp-1", "127.0.10.11", controlPlanes=[old]))


@pytest.mark.parametrize(("obstacles", "error"), [(["w-1 has a locked VM"], "locked VM"), ([], "may not be the VM of")])
def test_vm_that_is_locked_or_unidentified_stops_the_destroy(check, pulumi, obstacles, error):
    pulumi.report = ProgramReport(deletion_obstacles=obstacles)
    with pytest.raises(OperationError, match=error):
        check("", VM, cluster=small_cluster("proxmox"))


def test_adopted_vm_of_an_unfinished_import_stays_even_without_a_config(check):
    adopted = proxmox_host.vm("copy-1", 122, protect=True)
    with pytest.raises(OperationError, match="stack rm acme/lab"):
        check("--ignore-protect", SECRETS | {"importID": "secrets.yaml"}, adopted)


def test_protection_of_a_superseded_resource_does_not_count(check):
    assert check("", SECRETS | {"delete": True}).roster.identities


def test_state_that_cannot_be_decrypted_stops_the_destroy(check, pulumi):
    pulumi.errors["export"] = "error: incorrect passphrase"
    with pytest.raises(OperationError, match="incorrect passphrase"):
        check()


@pytest.mark.parametrize(
    ("cluster", "fact"), [(migrating(), "kubeadm.md#go-back"), (small_cluster("proxmox") | {"nodez": []}, "nodez")]
)
def test_config_that_is_invalid_or_has_kubeadm_nodes_stops_the_destroy(check, cluster, fact):
    with pytest.raises(OperationError, match=fact):
        check(cluster=cluster)


def test_topology_that_the_program_has_stored_wins_over_the_config(check):
    stored = resource(tokens.MACHINE_SECRETS, "machine-secrets", outputs={TOPOLOGY: secret(json.dumps(migrating()))})
    with pytest.raises(OperationError, match="kubeadm"):
        check("", stored, cluster=small_cluster("bare-metal"))


def test_checks_that_cannot_run_are_warnings(check, pulumi, host):
    assert check("", *ON_HOST, cluster=small_cluster("proxmox")).warnings == []
    assert len(check("", *ON_HOST).warnings) == 1
    pulumi.errors["preview"] = "error: a patch is invalid"
    assert len(check("", *ON_HOST, cluster=small_cluster("proxmox")).warnings) == 1


def test_unanswered_query_for_the_permissions_stops_the_destroy(check, host):
    host.unanswered = ("/access",)
    with pytest.raises(OperationError, match="proxmoxApiToken"):
        check("", *ON_HOST, cluster=small_cluster("proxmox"))


@pytest.mark.parametrize("is_back", [False, True])
def test_vm_on_a_host_that_is_or_was_offline_needs_the_command(check, pulumi, host, is_back):
    *shared, vm = ON_HOST
    pulumi.report = ProgramReport(deletion_obstacles=[], outage=HostOutage(urns=[] if is_back else [vm["urn"]]))
    resources = [*shared, platform(staleVms={"121": "w-1"}), vm | {"retainOnDelete": is_back}]
    with pytest.raises(OperationError, match="`talos-stacks destroy`"):
        check("", *resources, cluster=small_cluster("proxmox"))


def reset_node(checked):
    async def reset():
        async with checked.ports.opened():
            pass

    asyncio.run(reset())


def test_ports_of_a_gateway_are_opened_only_for_a_reset(check, pulumi, monkeypatch):
    monkeypatch.setattr(PortKeeper, "open", open_ports := AsyncMock(return_value=Mock()))
    pulumi.config["talos-stacks:scalewaySecretKey"] = {"value": "key"}
    mock_http(monkeypatch, lambda _: httpx.Response(200, json={"gateways": [], "ips": [], "total_count": 0}))
    reset_node(check(cluster=small_cluster("proxmox")))
    checked = check(cluster=behind_gateway("scaleway"))
    assert address_map.in_use() and not open_ports.called
    reset_node(checked)
    assert open_ports.call_args.kwargs == {"is_update": False} and open_ports.return_value.close.called


def test_key_that_the_gateway_rejects_stops_the_destroy(check, pulumi, monkeypatch):
    pulumi.config["talos-stacks:scalewaySecretKey"] = {"value": "key"}
    mock_http(monkeypatch, lambda _: httpx.Response(401, json={"message": "denied"}))
    with pytest.raises(OperationError, match="scalewaySecretKey"):
        check(cluster=behind_gateway("scaleway"))


async def test_resets_that_start_together_open_the_ports_once():
    keepers = []

    async def open_ports():
        await asyncio.sleep(0)
        keepers.append(Mock())
        return keepers[-1]

    async def reset():
        async with ports.opened():
            await both.wait()
            assert not keepers[0].close.called

    ports = plain.SharedPorts(open_ports)
    both = asyncio.Barrier(2)
    await asyncio.gather(reset(), reset())
    assert [keeper.close.call_count for keeper in keepers] == [1]


async def test_last_reset_closes_the_ports_and_fails_if_they_stay_open():
    keeper = Mock(close=Mock(side_effect=PortForwardError("MAY STILL BE OPEN")))
    ports = plain.SharedPorts(open_ports := AsyncMock(return_value=keeper))
    with pytest.raises(OperationError, match="MAY STILL BE OPEN"):
        async with ports.opened(), ports.opened():
            assert open_ports.await_count == 1
    assert keeper.close.call_count == 1


@pytest.mark.parametrize(
    ("operation", "error", "is_whole"),
    [("destroy", None, True), ("destroy", OperationError("no"), False), ("up", None, False)],
)
async def test_provider_skips_drains_only_in_a_destroy_that_has_passed(monkeypatch, operation, error, is_whole):
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr(invocation, "_invocations_of", lambda _: [invocation.Invocation([operation], None)])
    monkeypatch.setattr(
        "talos_stacks.engine.plugin.server.check_destroy",
        Mock(side_effect=error, return_value=Mock(warnings=[], answering=["w-1"])),
    )
    request, context = ConfigureRequest(urn=PROVIDER["urn"], args={"ca": "certificate"}), AsyncMock()
    await Servicer([], "", Plugin(Mock()), "").Configure(request, context)
    assert (DESTROY in os.environ, os.environ.get(ANSWERING_NODES) == "w-1") == (is_whole, is_whole)
    assert context.abort.called is bool(error)


async def test_provider_stops_if_it_cannot_tell_whether_pulumi_destroys(monkeypatch):
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr(invocation, "_invocations_of", lambda _: [])
    request, context = ConfigureRequest(urn=PROVIDER["urn"], args={"ca": "certificate"}), AsyncMock()
    await Servicer([], "", Plugin(Mock()), "").Configure(request, context)
    assert invocation.UNKNOWN_COMMAND in context.abort.call_args.args[1]


@pytest.mark.parametrize("has_gateway", [True, False])
def test_check_asks_etcd_only_if_it_needs_no_open_ports(check, pulumi, monkeypatch, has_gateway):
    monkeypatch.setattr(plain.DestroySnapshot, "of", Mock(return_value=(snapshot := AsyncMock())))
    pulumi.config["talos-stacks:scalewaySecretKey"] = {"value": "key"}
    mock_http(monkeypatch, lambda _: httpx.Response(200, json={"gateways": [], "ips": [], "total_count": 0}))
    assert check(cluster=behind_gateway("scaleway") if has_gateway else small_cluster("proxmox")).snapshot is snapshot
    snapshot.check.assert_awaited_once_with(can_reach_nodes=not has_gateway)


@pytest.mark.parametrize("field", ["parent", "deletedWith", "provider", "replaceWith", "propertyDependencies"])
def test_protected_resource_keeps_the_cluster_through_any_chain_of_references(check, field):
    urn = NODE[0]["urn"]
    references = {"provider": f"{urn}::id", "replaceWith": [urn], "propertyDependencies": {"host": [urn]}}
    between = {
        "urn": "urn:pulumi:lab::talos-stacks::a:b:Host::h",
        "type": "a:b:Host",
        field: references.get(field, urn),
    }
    with pytest.raises(OperationError, match="are protected: Database data"):
        check("--exclude-protected", between, DATABASE | {"dependencies": [between["urn"]]})
