"""A node is reached at its `publicAddress`, and uses its `address`."""

import json

import pytest
from talos_stacks.components.changes.network import check_firewall_lockout

from talos_stacks.clients.talos import address_map
from talos_stacks.core import tokens
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.state import StateIndex
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.port_forwards import talosctl_endpoints
from tests.topology.samples import cloud_cluster

CP, WORKER = "203.0.113.11", "203.0.113.21"


def cluster(worker=(), **keys):
    nodes = [
        {"name": "cp", "role": "controlplane", "address": "10.0.1.11", "publicAddress": CP},
        {"name": "w", "role": "worker", "address": "10.0.1.21", "publicAddress": WORKER, **dict(worker)},
    ]
    return cloud_cluster("nocloud") | {"network": {"nodes": "10.0.1.0/24"}, "nodes": nodes, **keys}


VIP = {"network": {"nodes": "10.0.1.0/24", "vip": "10.0.1.5", "interface": "eth1"}}


@pytest.mark.parametrize(
    ("worker", "message"),
    [
        ({"publicAddress": CP}, "is also the public address of cp"),
        ({"publicAddress": CP, "retire": True}, "is also the public address of cp"),
        ({"publicAddress": "10.0.1.11"}, "is also the address of cp"),
        ({"publicAddress": "10.0.1.5"}, "is also the VIP"),
        ({"publicAddress": "10.0.1.21"}, "is the same as `address`"),
        ({"publicAddress": "w.example.net"}, "is not a valid IP"),
        ({"count": 2}, "is also the public address of w"),
    ],
)
def test_public_address_must_lead_to_one_machine(worker, message):
    with pytest.raises(TopologyError, match=rf"nodes\[1\]\.publicAddress: .*{message}"):
        load(cluster(worker, **VIP))


def test_worker_is_no_talos_endpoint_at_its_public_address_either():
    with pytest.raises(TopologyError, match="is the worker w"):
        load(cluster(remoteAccess={"talosEndpoints": [WORKER]}))


def test_certificates_and_talosconfig_have_the_public_addresses():
    topology = load(cluster())
    control_plane, worker = (NodeFacts(topology, node) for node in topology.nodes)
    assert talosctl_endpoints(topology) == [CP] and CP in control_plane.api_server_cert_sans
    assert (control_plane.cert_sans, worker.cert_sans) == (("10.0.1.11", CP), ("10.0.1.21", WORKER))


@pytest.mark.parametrize(
    ("keys", "endpoint", "api_server"),
    [
        ({}, CP, CP),
        (VIP, CP, CP),
        ({"endpoint": "https://198.51.100.9:6443"}, "198.51.100.9", CP),
        (VIP | {"remoteAccess": {"kubernetesUrl": "https://api.example.net:6443"}}, *["api.example.net"] * 2),
    ],
    ids=["control plane", "private VIP", "public load balancer", "kubernetesUrl"],
)
def test_nothing_is_reached_at_a_private_address(keys, endpoint, api_server):
    topology = load(cluster(**keys))
    use_routes(topology)
    assert address_map.resolve(topology.endpoint.host, 6443) == (endpoint, 6443)
    assert address_map.resolve("10.0.1.11", 6443) == (api_server, 6443)
    assert address_map.resolve("10.0.1.21", 50000) == (WORKER, 50000)
    assert address_map.talos_endpoints("10.0.1.99", 50000) == [f"{CP}:50000"]


def public_after(worker, stored, members):
    provider = f"{tokens.PROVIDER_PREFIX}talos-lifecycle"
    entries = [(provider, "lifecycle", {"publicAddresses": json.dumps({"10.0.1.11": CP, **stored})})]
    entries += [(tokens.MEMBERSHIP, f"node-{address}", {"address": address}) for address in members]
    state = [{"urn": f"urn:pulumi:s::p::{kind}::{name}", "type": kind, "inputs": it} for kind, name, it in entries]
    use_routes(load(cluster(worker)), state=StateIndex(state))
    return {address: public for address, public in address_map.public_in_use().items() if public != CP}


OLD, NEW = {"10.0.1.20": "203.0.113.20"}, {"10.0.1.21": WORKER}


@pytest.mark.parametrize(
    ("worker", "stored", "members", "expected"),
    [
        ({}, OLD, OLD, OLD | NEW),
        ({}, OLD | NEW, NEW, OLD | NEW),
        ({"publicAddress": "203.0.113.22"}, OLD | NEW, NEW, {"10.0.1.21": "203.0.113.22"}),
        ({"publicAddress": None}, NEW, NEW, {}),
        ({}, {"10.0.1.20": WORKER}, OLD, NEW),
    ],
    ids=["leaves", "has left", "next change", "key is removed", "successor has its public address"],
)
def test_machine_that_the_topology_lacks_keeps_its_public_address_until_it_has_left(worker, stored, members, expected):
    assert public_after(worker, stored, members) == expected


@pytest.mark.parametrize(("source", "warnings"), [("192.168.1.0/24", 1), ("198.51.100.0/24", 0), ("0.0.0.0/0", 0)])
def test_firewall_must_admit_a_public_network(source, warnings):
    assert len(check_firewall_lockout(load(cluster(firewall={"talosApi": [source]})))) == warnings
