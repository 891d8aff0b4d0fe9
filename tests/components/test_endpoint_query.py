"""Which servers the check of imported secrets queries, how long it waits, and whose answer counts."""

import asyncio
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import pulumi
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from talos_stacks.components.inputs.pki import check_endpoint, kubernetes_ca

from talos_stacks.clients.talos import https
from talos_stacks.machinery import KeyPair
from talos_stacks.migration.running_cluster import find_running_cluster
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.memory_cluster.credentials import kubeadm_credentials
from tests.memory_cluster.errors import HttpError

NEW = DeployedState(has_imported_secrets=True)


@pytest.fixture
def ca():
    """A Kubernetes CA with kubeadm's subject."""
    pem = kubeadm_credentials().kubernetes.key
    key = load_pem_private_key(pem, None)
    name = x509.Name.from_rfc4514_string("CN=kubernetes")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    return KeyPair(builder.sign(key, SHA256()).public_bytes(Encoding.PEM).decode(), pem.decode())


@pytest.fixture
def memory(empty_memory):
    return empty_memory


@pytest.fixture
def topology(memory):
    """A migration whose endpoint leads to a kubeadm control plane that the stack lacks."""
    settings = Migration(memory, kubeadm=1).settings()
    endpoint = memory.add("unlisted", "controlplane", has_talos=False)
    for node in memory.control_planes:
        memory.kubernetes.nodes[node.name]["metadata"]["labels"] = {"node-role.kubernetes.io/control-plane": ""}
    return load(settings | {"endpoint": f"https://{endpoint.address}:6443"})


@pytest.fixture(autouse=True)
def delays(memory, monkeypatch):
    """The seconds that the TLS handshake of each machine takes."""
    seconds = {"unlisted": 0, "old1": 1}

    async def certificate(address, _, within):
        (delay,) = (delay for name, delay in seconds.items() if memory[name].address == address)
        await asyncio.sleep(min(delay, within))
        return b"certificate" if delay < within else None

    monkeypatch.setattr(https, "certificate", certificate)
    return seconds


async def test_ca_that_is_missing_or_has_no_key_needs_no_query(memory, topology, ca):
    await check_endpoint(topology, kubernetes_ca(None, NEW, StateIndex()), NEW)
    await check_endpoint(topology, KeyPair(ca.crt, ""), NEW)
    assert memory.calls == []


async def test_only_a_first_update_waits_for_a_second_nameserver(memory, topology, ca, delays):
    delays.update(unlisted=5, old1=60)
    await check_endpoint(topology, ca, DeployedState(is_bootstrapped=True))
    assert memory.clock.now < 5
    with pytest.raises(pulumi.RunError, match="unlisted"):
        await check_endpoint(topology, ca, NEW)


async def test_answer_of_the_endpoint_ends_the_other_queries(memory, topology, ca):
    tasks = asyncio.all_tasks()
    cluster = await find_running_cluster(topology, ca, within=2)
    assert memory["unlisted"].address in cluster.url
    assert memory.clock.now < 1 and asyncio.all_tasks() == tasks


async def test_failing_endpoint_does_not_hide_the_cluster(memory, topology, ca):
    memory.fail("list nodes", HttpError(403), times=1)
    with pytest.raises(pulumi.RunError, match="unlisted"):
        await check_endpoint(topology, ca, NEW)


async def test_problem_has_the_status_only_if_the_server_has_sent_one(memory, topology, ca):
    memory.fail("list nodes", HttpError(403, "denied"))
    assert "403" in (await find_running_cluster(topology, ca, within=2)).problem
    memory["unlisted"].is_reachable = False
    assert "status" not in (await find_running_cluster(topology, ca, within=2)).problem


async def test_nodes_that_no_kubelet_has_registered_prove_nothing(memory, topology, ca):
    for node in memory.kubernetes.nodes.values():
        del node["status"]["nodeInfo"]
    assert (await find_running_cluster(topology, ca, within=2)).problem


async def test_silent_kubeadm_node_is_stale_only_beside_a_reporting_talos_control_plane(memory, topology, ca):
    memory.kubernetes.set_ready("unlisted", "Unknown")
    await check_endpoint(topology, ca, NEW)
    memory.kubernetes.set_ready("cp1", "Unknown")
    with pytest.raises(pulumi.RunError, match="unlisted"):
        await check_endpoint(topology, ca, NEW)


@pytest.mark.parametrize("state", [DeployedState(is_bootstrapped=True), DeployedState(nodes={"cp1": Mock()})])
async def test_half_deployed_stack_does_not_make_a_silent_kubeadm_node_stale(memory, topology, ca, state):
    for name in ("unlisted", "cp1"):
        memory.kubernetes.set_ready(name, "Unknown")
    with pytest.raises(pulumi.RunError, match="unlisted"):
        await check_endpoint(topology, ca, state)


async def test_import_of_a_talos_ca_is_checked_until_the_cluster_is_bootstrapped(topology):
    authority = kubeadm_credentials().kubernetes  # It has Talos's subject.
    state = DeployedState(has_imported_secrets=True, nodes={node.name: Mock() for node in topology.nodes})
    with pytest.raises(pulumi.RunError, match="unlisted"):
        await check_endpoint(topology, KeyPair(authority.crt.decode(), authority.key.decode()), state)
