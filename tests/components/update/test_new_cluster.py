"""A new cluster does not take an address at which another cluster answers, and its previews name shared addresses."""

import ssl
from datetime import UTC, datetime, timedelta
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
import yaml
from cryptography.x509.oid import ExtendedKeyUsageOID
from talos_stacks.components.update import new_cluster
from talos_stacks.components.update.new_cluster import check_other_stacks, require_free_endpoint

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.clients.talos import address_map, tls
from talos_stacks.machinery.pem import read_key
from talos_stacks.machinery.pki import generate_kubernetes_ca, issue_certificate, subject_name
from talos_stacks.migration.running_cluster import RunningCluster
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.mocked import run_program
from tests.serving import serve_in_thread
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

VIP = "127.9.0.10"
NODE = {"name": "cp-1", "role": "controlplane", "address": "127.9.0.21", "installDisk": {"serial": "S1"}}
NETWORK = {"nodes": "127.9.0.0/24", "interface": "eth0"}
RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
STACK = {
    "name": "two",
    "versions": dict(DEFAULT),
    "network": NETWORK | {"vip": VIP},
    "platform": {"kind": "bare-metal"},
    "nodes": [NODE],
}
BALANCED = {"network": NETWORK, "endpoint": "https://api.example.net:443"}
REMOTE = {"remoteAccess": {"talosEndpoints": ["gate.example.net"], "kubernetesUrl": "https://gate.example.net:7443"}}
IMPORT = {"secrets": {"importFrom": "machineSecrets"}}
NEW = DeployedState()


@cache
def ca(_cluster):
    return generate_kubernetes_ca(datetime.now(UTC))


class Server(ThreadingHTTPServer):
    """Completes a TLS handshake if it has a certificate, and then drops the connection."""

    context, addresses = None, (VIP,)

    def present(self, issuer, name="kubernetes.default.svc"):
        usages, now, day = [ExtendedKeyUsageOID.SERVER_AUTH], datetime.now(UTC), timedelta(1)
        key, subject = read_key(issuer.key), subject_name("", "server")
        pair = issue_certificate(issuer, key, subject, usages, now=now, lifetime=day, hosts=[name])
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_identity(self.context, pair.crt.encode(), pair.key.encode())

    def finish_request(self, request, client_address):
        if self.context:
            self.context.wrap_socket(request, server_side=True).close()

    def handle_error(self, *_):
        pass


@pytest.fixture
def server(monkeypatch):
    """The API server of cluster one, at its ``addresses``. All others have a load balancer without backends."""
    api, silent = (Server(("127.0.0.1", 0), BaseHTTPRequestHandler) for _ in range(2))
    api.present(ca("one"))
    monkeypatch.setattr(
        address_map, "resolve", lambda host, _: (api if host in api.addresses else silent).server_address
    )
    with serve_in_thread(api), serve_in_thread(silent):
        yield api


async def check(changes, *, authority=None, state=NEW):
    await require_free_endpoint(load(STACK | changes), authority and ca(authority), state)


def listing(monkeypatch, *addresses, problem=""):
    cluster = RunningCluster("url", [Mock(addresses=[address]) for address in addresses], problem)
    monkeypatch.setattr(
        "talos_stacks.components.update.new_cluster.find_running_cluster", AsyncMock(return_value=cluster)
    )


@pytest.mark.parametrize("preview", [True, False])
def test_program_stops_before_it_registers_a_resource(server, preview):
    def program():
        with pytest.raises(pulumi.RunError, match=rf"network\.vip: .*{VIP}.* another Kubernetes cluster"):
            Cluster("two", ClusterArgs(STACK))

    requests = run_program(program, stack="two", preview=preview, has_endpoint=True).requests
    assert not any(request.custom for request in requests.values())


@pytest.mark.parametrize(
    ("changes", "address", "key"),
    [
        ({"endpoint": "https://api.example.net:6443"}, VIP, r"network\.vip"),
        ({"endpoint": "https://api.example.net:6443"}, "api.example.net", "endpoint"),
        (BALANCED, "api.example.net", "endpoint"),
        ({"network": NETWORK}, NODE["address"], r"nodes\[0\]\.address"),
        (REMOTE, "gate.example.net", r"remoteAccess\.kubernetesUrl"),
    ],
)
async def test_error_names_the_key_of_the_address_that_answers(server, changes, address, key):
    server.addresses = (address,)
    with pytest.raises(pulumi.RunError, match=rf"^1 error.*\n  {key}: "):
        await check(changes)


async def test_repeated_update_with_stored_secrets_is_rejected_until_the_vip_is_corrected(server):
    state = DeployedState(nodes={"cp-1": Mock()})
    with pytest.raises(pulumi.RunError, match=VIP):
        await check({}, authority="two", state=state)
    await check({"network": NETWORK | {"vip": "127.9.0.20"}}, authority="two", state=state)


async def test_resumed_update_passes_its_own_api_server(server):
    await check({}, authority="one")


async def test_repair_of_a_bootstrapped_cluster_is_not_blocked(server):
    await check({}, authority="two", state=DeployedState(is_bootstrapped=True))


async def test_migration_is_left_to_its_own_check(server):
    machines = [{"name": "master-1", "role": "controlplane", "address": "127.9.0.11"}]
    migration = {"kubeadm": {"nodes": machines}, "nodes": [NODE | {"replaces": "master-1"}]}
    server.addresses = ("api.example.net",)
    await check(BALANCED | IMPORT | migration, authority="two")


async def test_load_balancer_without_backends_passes_even_with_a_certificate(server):
    await check(BALANCED)
    server.addresses = ("api.example.net",)
    server.present(ca("balancer"), "api.example.net")
    await check(BALANCED)


async def test_vip_in_the_local_network_does_not_count_for_a_remote_cluster(server):
    await check(REMOTE)
    await check({"remoteAccess": {"talosEndpoints": ["gate.example.net"]}, "endpoint": "https://api.example.net:6443"})


@pytest.mark.parametrize("authority", ["one", "two"])
async def test_import_of_configured_machines_passes(server, monkeypatch, authority):
    listing(monkeypatch, "127.9.0.11")
    monkeypatch.setattr(new_cluster, "demands_certificate", AsyncMock(return_value=True))
    await check(IMPORT, authority=authority)


@pytest.mark.parametrize("authority", ["one", "two"])
async def test_blank_machines_with_imported_secrets_do_not_take_the_vip(server, monkeypatch, authority):
    listing(monkeypatch, "127.9.0.11")
    with pytest.raises(pulumi.RunError, match=VIP):
        await check(IMPORT, authority=authority)


async def test_cluster_from_a_pki_takes_no_endpoint_of_another_cluster_with_that_pki(server, monkeypatch):
    monkeypatch.setattr(new_cluster, "demands_certificate", AsyncMock(return_value=True))
    resumed = DeployedState(is_from_pki=True, memberships={"cp-1"})
    for listed, state in ((NODE["address"], DeployedState(is_from_pki=True)), ("127.9.0.11", resumed)):
        listing(monkeypatch, listed)
        with pytest.raises(pulumi.RunError, match=VIP):
            await check(IMPORT, authority="one", state=state)
    listing(monkeypatch, NODE["address"])
    await check(IMPORT, authority="one", state=resumed)


async def test_restore_passes_what_is_left_of_its_own_cluster(server, monkeypatch):
    listing(monkeypatch, "127.9.0.11", NODE["address"])
    await check(IMPORT, authority="one")
    listing(monkeypatch, problem="etcd has no leader")
    await check(IMPORT, authority="one")


@pytest.fixture
def warnings(tmp_path, monkeypatch):
    """The warnings of a project with the stacks one and two, which share only the VIP, and an invalid one."""
    one = STACK | {"name": "one", "nodes": [NODE | {"address": "127.9.0.11"}]}
    for name, cluster in {"one": one, "two": STACK, "broken": {"name": "half"}}.items():
        (tmp_path / f"Pulumi.{name}.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}))
    (tmp_path / "patches").mkdir()
    logged = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    return logged


def test_preview_of_a_new_cluster_warns_of_the_vip_of_another_stack(warnings, tmp_path):
    run_program(lambda: Cluster("two", ClusterArgs(STACK, folder=tmp_path)), stack="two", preview=True)
    (warning,) = (line for line in warnings if "in both" in line)
    assert warning.startswith(f"network.vip: {VIP} used in both two and one")


def test_warning_ends_with_the_first_update_and_needs_a_stack_file(warnings, tmp_path, monkeypatch):
    monkeypatch.setattr(new_cluster, "project_folder", lambda: tmp_path)
    check_other_stacks(load(STACK, stack="two"), DeployedState(kubeconfig=("urn", "url")))
    check_other_stacks(load(STACK, stack="inline"), NEW)
    assert warnings == []
    check_other_stacks(load(STACK, stack="two"), DeployedState(is_bootstrapped=True))
    assert len(warnings) == 1


@pytest.fixture
def copied(tmp_path, monkeypatch):
    """A copy of a stack with its own name and addresses, but the same place for its snapshots."""
    backup = {"backup": {"to": "s3://snapshots/prod", "recipients": [RECIPIENT]}}
    network = STACK["network"] | {"vip": "127.9.0.5"}
    one = STACK | backup | {"name": "one", "network": network, "nodes": [NODE | {"address": "127.9.0.11"}]}
    for name, cluster in {"one": one, "two": STACK | backup}.items():
        (tmp_path / f"Pulumi.{name}.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}))
    (tmp_path / "patches").mkdir()
    monkeypatch.setattr(new_cluster, "project_folder", lambda: tmp_path)
    return STACK | backup


def test_copy_with_the_backup_location_of_the_original_is_rejected(copied, tmp_path):
    with pytest.raises(pulumi.RunError, match=r"backup.to: s3://snapshots/prod used in both two and one; .* \[shared-"):
        run_program(lambda: Cluster("two", ClusterArgs(copied, folder=tmp_path)), stack="two", preview=True)


def test_shared_location_blocks_no_deployed_cluster_no_rebuilt_state_and_no_waiver(copied, tmp_path, monkeypatch):
    logged = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    check_other_stacks(load(copied, stack="two"), DeployedState(kubeconfig=("urn", "url")))
    check_other_stacks(load(copied, stack="two"), NEW, is_rebuilding=True)
    waived = copied | {"waivers": [{"check": "shared-with-stack", "path": "backup.to", "reason": "one bucket"}]}
    run_program(lambda: Cluster("two", ClusterArgs(waived, folder=tmp_path)), stack="two", preview=True)
    assert [line for line in logged if "in both" in line or "waiver" in line] == []
    check_other_stacks(load(copied, stack="two"), DeployedState(is_bootstrapped=True))
    assert "backup.to" in logged[-1]
