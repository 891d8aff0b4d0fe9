"""A claim that two stacks share is reported at the key that the user must change."""

import pytest

from talos_stacks.topology import load
from talos_stacks.topology.claims import duplicate_claims
from tests.versions import DEFAULT


def stack(name, address, *, vip=None, **keys):
    cluster = {
        "name": name,
        "versions": dict(DEFAULT),
        "network": {"nodes": "10.9.0.0/24", "interface": "eth0", **({"vip": vip} if vip else {})},
        "platform": {"kind": "bare-metal"},
        "nodes": [{"name": "cp", "role": "controlplane", "address": address, "installDisk": {"serial": "S"}}],
    }
    return load(cluster | keys, stack=name)


VIP = {"vip": "10.9.0.10"}
BALANCER = {"endpoint": "https://api.example.net:6443"}
REMOTE = {"remoteAccess": {"talosEndpoints": ["gate.example.net"], "kubernetesUrl": "https://gate.example.net:7443"}}


@pytest.mark.parametrize(
    ("ours", "theirs", "keys"),
    [
        (VIP, VIP, ["network.vip"]),
        ({"vip": "10.9.0.11"}, {}, ["network.vip"]),
        ({}, {"vip": "10.9.0.21"}, ["nodes.address"]),
        (VIP, {"endpoint": "https://10.9.0.10:6443"}, ["network.vip"]),
        ({"endpoint": "https://10.9.0.10:6443"}, VIP, ["endpoint"]),
        (BALANCER, {"endpoint": "https://API.example.net:6443"}, ["endpoint"]),
        (BALANCER, {"endpoint": "https://api.example.net:7443"}, []),
        (REMOTE, REMOTE, ["remoteAccess.kubernetesUrl", "remoteAccess.talosEndpoints"]),
        ({"vip": "10.9.0.20"}, VIP, []),
    ],
)
def test_shared_address_is_reported_once_at_its_key(ours, theirs, keys):
    findings = duplicate_claims(stack("two", "10.9.0.21", **ours), stack("one", "10.9.0.11", **theirs))
    assert [str(finding).partition(": ")[0] for finding in findings] == keys
