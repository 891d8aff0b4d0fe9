"""Imported secrets never let a node join a kubeadm cluster that the stack does not describe."""

import json
import ssl
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import Mock

import pulumi
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from talos_stacks.components.inputs.pki import NO_KUBEADM, check_endpoint, kubernetes_ca

from talos_stacks import Cluster, ClusterArgs, MachineSecrets, MachineSecretsArgs
from talos_stacks.clients.talos import address_map, tls
from talos_stacks.core import tokens
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import to_properties, write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.mocked import run_program
from tests.migration.kubeadm import fake_pki
from tests.serving import serve_in_thread

pytestmark = pytest.mark.slow

NODE = {"name": "cp-1", "role": "controlplane", "address": "127.9.0.31", "installDisk": {"serial": "S1"}}
STACK = {
    "name": "mine",
    "versions": {"talos": "v1.14.9", "kubernetes": "v1.35.4", "contract": "v1.13"},
    "secrets": {"importFrom": "machineSecrets"},
    "endpoint": "https://127.9.0.5:6443",
    "network": {"nodes": "127.9.0.0/24"},
    "platform": {"kind": "bare-metal"},
    "nodes": [NODE],
}
NEW = DeployedState(has_imported_secrets=True)
GROWING = DeployedState(is_bootstrapped=True)
RUNNING = {"is_bootstrapped": True, "has_imported_secrets": True, "nodes": {"cp-1": Mock()}}
pki = cache(fake_pki.pki)


@cache
def secrets(origin="kubeadm"):
    return import_pki(pki(), fake_pki.TOKEN).bundle if origin == "kubeadm" else generate_secrets("v1.6")


def node(name, ready="True"):
    labels = {} if "worker" in name else {"node-role.kubernetes.io/control-plane": ""}
    system = "Talos (v1.14.9)" if name.startswith("talos") else "Ubuntu 24.04.2 LTS"
    status = {"nodeInfo": {"osImage": system}, "conditions": [{"type": "Ready", "status": ready}]}
    return {"metadata": {"name": name, "labels": labels}, "status": status}


def migration(*others):
    machines = [{"name": "master-1", "role": "controlplane", "address": "127.9.0.11"}, *others]
    return {"kubeadm": {"nodes": machines}, "nodes": [NODE | {"replaces": "master-1"}]}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        is_admin = (("organizationName", "system:masters"),) in self.connection.getpeercert()["subject"]
        body = json.dumps({"items": self.server.nodes}).encode()
        self.send_response(self.server.status if is_admin else 403)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Api(ThreadingHTTPServer):
    """An API server that answers for one address, and drops the connections to all others."""

    status, address, context = 200, "127.9.0.5", None

    def use(self, ca):
        key, now = load_pem_private_key(ca.key.encode(), None), datetime.now(UTC)
        issuer, subject = x509.load_pem_x509_certificate(ca.crt.encode()).subject, x509.Name.from_rfc4514_string("CN=a")
        builder = x509.CertificateBuilder(issuer, subject, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.verify_mode = ssl.CERT_OPTIONAL
        tls.trust(self.context, ca.crt.encode())
        tls.load_identity(self.context, builder.sign(key, SHA256()).public_bytes(Encoding.PEM), ca.key.encode())

    def finish_request(self, request, client_address):
        if self.context:
            with self.context.wrap_socket(request, server_side=True) as connection:
                Handler(connection, client_address, self)

    def handle_error(self, *_):
        pass


@pytest.fixture(autouse=True)
def api(monkeypatch):
    server, silent = Api(("127.0.0.1", 0), Handler), Api(("127.0.0.1", 0), Handler)
    server.nodes = [node("master-1")]
    server.use(secrets().k8s)
    monkeypatch.setattr(
        address_map, "resolve", lambda host, _: (server if host == server.address else silent).server_address
    )
    with serve_in_thread(server), serve_in_thread(silent):
        yield server


@pytest.fixture
def check(monkeypatch):
    """Run the guard, and return its warning."""

    async def run(state=NEW, origin="kubeadm", replaced=frozenset(), **changes):
        monkeypatch.setattr(pulumi.log, "warn", (warnings := []).append)
        await check_endpoint(load(STACK | changes), secrets(origin).k8s, state, replaced)
        return "".join(warnings)

    return run


@pytest.mark.parametrize(
    ("source", "preview", "is_alone"),
    [
        ("pki", False, False),
        ("secrets.yaml", True, False),
        ("machineSecrets", False, False),
        ("machineSecrets", True, True),
    ],
)
def test_program_stops_before_it_registers_a_resource(source, preview, is_alone, tmp_path):
    fake_pki.write(pki(), tmp_path / "pki")
    (tmp_path / "secrets.yaml").write_text(text := write_secrets_yaml(secrets()))
    stack = STACK | {"secrets": {"importFrom": source if source == "machineSecrets" else str(tmp_path / source)}}

    def create():
        if is_alone:
            return MachineSecrets("own", MachineSecretsArgs.from_topology(stack))
        return Cluster("mine", ClusterArgs(stack))

    def program():
        with pytest.raises(pulumi.RunError, match=r"kubeadm: is missing.*master-1.*add the `kubeadm` section"):
            create()

    config = {"talos-stacks:machineSecrets": text, "talos-stacks:bootstrapToken": fake_pki.TOKEN}
    requests = run_program(program, secrets=config, preview=preview, has_endpoint=True).requests
    assert not any(request.custom for request in requests.values())


def test_pki_of_a_program_gets_the_same_check():
    stack = {key: value for key, value in STACK.items() if key != "secrets"}

    def program():
        with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
            MachineSecrets("own", MachineSecretsArgs.from_pki(stack, pulumi.Output.secret(pki())))

    assert not any(request.custom for request in run_program(program, has_endpoint=True).requests.values())


def test_endpoint_that_is_an_output_is_checked_once_it_is_known(monkeypatch):
    monkeypatch.setattr(address_map, "resolve", resolve := Mock(side_effect=address_map.resolve))

    def program():
        stack = STACK | {"secrets": {"generate": True}, "endpoint": pulumi.Output.from_input(STACK["endpoint"])}
        secrets = MachineSecrets("own", MachineSecretsArgs.from_pki(stack, pki()))
        resolve.assert_not_called()
        with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
            Cluster("mine", ClusterArgs(stack, secrets=secrets))

    run_program(program, has_endpoint=True)


def test_ca_in_the_state_overrides_the_source():
    outputs = {"machineSecrets": to_properties(secrets())}
    state = StateIndex([{"urn": f"urn:pulumi:a::b::{tokens.SECRETS}::c", "type": tokens.SECRETS, "outputs": outputs}])
    assert kubernetes_ca(Mock(), NEW, state) == secrets().k8s
    rotated = secrets("talos").k8s
    applied = {"worker": Mock(is_controlplane=False), "cp": Mock(**{"configuration.key_pair.return_value": rotated})}
    assert kubernetes_ca(Mock(), DeployedState(nodes=applied), state) == rotated


@pytest.mark.parametrize("state", [DeployedState(), GROWING, DeployedState(**RUNNING)])
async def test_later_update_stops_once_the_endpoint_answers(check, state):
    with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
        await check(state)


@pytest.mark.parametrize("origin", ["talos", "kubeadm"])
async def test_imported_or_migrated_cluster_is_queried_only_if_a_node_joins(api, check, origin):
    api.use(secrets(origin).k8s)
    state = DeployedState(**RUNNING, is_migrated=origin == "kubeadm")
    assert not await check(state, origin)
    for change in ({"replaced": {"cp-1"}}, {"nodes": [NODE | {"name": "cp-2"}]}):
        with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
            await check(state, origin, **change)


async def test_pki_is_checked_whatever_the_subject_of_its_ca(api, check):
    api.use(secrets("talos").k8s)
    with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
        await check(DeployedState(is_from_pki=True), "talos")


async def test_generated_secrets_need_no_query(check):
    assert not await check(GROWING, "talos")


@pytest.mark.parametrize("address", ["127.9.0.6", NODE["address"]])
async def test_cluster_is_found_although_this_host_cannot_reach_the_endpoint(api, check, address):
    api.address = address
    with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
        await check(apiServer={"loadBalancers": ["127.9.0.6"]})


async def test_silent_endpoint_announces_an_empty_cluster_only_if_one_is_created(api, check):
    api.address = ""
    assert "will create an empty cluster with the imported CAs" in await check()
    assert not await check(GROWING)
    assert not await check(bootstrap={"recoverFrom": "etcd.snapshot"})
    assert not await check(**migration())


@pytest.mark.parametrize("answer", [401, 403, 503, "another CA", [], None])
async def test_check_that_could_not_run_stops_only_a_first_update(api, check, monkeypatch, answer):
    if isinstance(answer, int):
        api.status = answer
    elif answer:
        api.use(secrets("talos").k8s)
    else:
        api.nodes = answer
    with pytest.raises(pulumi.RunError, match=f"cannot be checked.*{NO_KUBEADM}"):
        await check()
    assert "cannot be checked" in await check(GROWING)
    monkeypatch.setenv(NO_KUBEADM, "1")
    assert "cannot be checked" in await check()


@pytest.mark.parametrize("address", ["127.9.0.5", "127.9.0.11"])
@pytest.mark.parametrize("answer", [401, "another CA"])
async def test_migration_does_not_begin_with_a_ca_that_the_cluster_rejects(api, check, monkeypatch, answer, address):
    api.address = address
    if answer == 401:
        api.status = answer
    else:
        api.use(secrets("talos").k8s)
    monkeypatch.setenv(NO_KUBEADM, "1")
    with pytest.raises(pulumi.RunError, match=r"secrets.importFrom: .*gives no access.*import the PKI of that cluster"):
        await check(**migration())
    for begun in (GROWING, replace(NEW, nodes={"cp-1": Mock()}), replace(NEW, removed_kubeadm_nodes={"master-1"})):
        assert not await check(begun, **migration())


async def test_failing_api_does_not_block_the_import_of_a_talos_cluster(check):
    assert "cannot be checked" in await check(origin="talos")


@pytest.mark.parametrize(
    "listed", [[node("worker-1")], [node("master-1", "Unknown")], [node("talos-1"), node("master-1")]]
)
async def test_nothing_overrides_kubeadm_nodes_that_were_found(api, check, monkeypatch, listed):
    api.nodes = listed
    monkeypatch.setenv(NO_KUBEADM, "1")
    with pytest.raises(pulumi.RunError, match="kubeadm: is missing"):
        await check(bootstrap={"recoverFrom": "etcd.snapshot"})


async def test_talos_control_plane_may_have_stale_nodes_and_other_workers(api, check):
    api.nodes = [node("talos-1"), node("master-1", "Unknown")]
    assert not await check()
    api.nodes.append(node("worker-1"))
    assert (await check()).endswith("does not manage: worker-1 (worker)")


@pytest.mark.parametrize("own", [[], [node("talos-1", "Unknown")]])
async def test_stale_nodes_and_other_workers_do_not_block_the_repair_of_the_kubelets(api, check, own):
    api.nodes = [*own, node("master-1", "Unknown"), node("worker-1")]
    assert (await check(DeployedState(**RUNNING))).endswith("does not manage: worker-1 (worker)")


async def test_section_must_list_every_machine_with_its_role(api, check):
    api.address = "127.9.0.11"
    worker = {"name": "worker-1", "role": "worker", "address": "127.9.0.21"}
    api.nodes.append(node("worker-1"))
    assert not await check(**migration(worker))
    api.nodes.append(node("master-2"))
    with pytest.raises(pulumi.RunError, match=r"kubeadm.nodes: lacks .*: worker-1 .*master-2 \(controlplane\);"):
        await check(**migration(worker | {"name": "master-2"}))


@pytest.mark.parametrize("part", ["crt", "key"])
def test_ca_that_a_patch_has_broken_gives_way_to_that_of_the_secrets(part):
    control_plane = Mock()
    control_plane.configuration.key_pair.return_value = replace(secrets().k8s, **{part: "not PEM"})
    source, deployed = Mock(kubernetes_ca=secrets().k8s), DeployedState(nodes={"cp-1": control_plane})
    assert kubernetes_ca(source, deployed, StateIndex([])) == secrets().k8s
