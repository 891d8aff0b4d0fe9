"""A claim that two stacks share is reported at the key that the user must change."""

import pytest

from talos_stacks.topology import load
from talos_stacks.topology.claims import duplicate_claims
from talos_stacks.topology.introspection import entry_type, fields_of, model_of, topology_model
from talos_stacks.topology.model import Exclusive
from talos_stacks.topology.platforms import PLATFORMS
from tests.versions import DEFAULT

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"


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
        (REMOTE, REMOTE, ["remoteAccess.talosEndpoints", "remoteAccess.kubernetesUrl"]),
        ({"vip": "10.9.0.20"}, VIP, []),
    ],
)
def test_shared_address_is_reported_once_at_its_key(ours, theirs, keys):
    findings = duplicate_claims(stack("two", "10.9.0.21", **ours), stack("one", "10.9.0.11", **theirs))
    assert [str(finding).partition(": ")[0] for finding in findings] == keys


def gitops(**keys):
    settings = {"tool": "flux", "repository": "https://git.example.net/ops", "path": "prod", "revision": "main"}
    return {"manifests": {"folders": ["flux"], "gitops": settings | keys}}


def backup(to, **keys):
    return {"backup": {"to": to, "recipients": [RECIPIENT], **keys}}


def server(address, bmc):
    node = {"name": "cp", "role": "controlplane", "address": address, "installDisk": {"serial": "S"}}
    return {"nodes": [node | {"bmc": {"url": bmc}}]}


@pytest.mark.parametrize(
    ("ours", "theirs", "key"),
    [
        (gitops(), gitops(), "manifests.gitops.path"),
        (gitops(path="./prod/", repository="https://git.example.net/ops.git"), gitops(), "manifests.gitops.path"),
        (gitops(revision="refs/heads/main"), gitops(), "manifests.gitops.path"),
        (gitops(path="staging"), gitops(), None),
        (gitops(revision="staging"), gitops(), None),
        (backup("s3://snapshots/prod/"), backup("s3://snapshots/prod"), "backup.to"),
        (backup("s3://snapshots/prod", endpoint="https://s3.example.net"), backup("s3://snapshots/prod"), None),
        ({"secrets": {"importFrom": "./pki"}}, {"secrets": {"importFrom": "pki/"}}, "secrets.importFrom"),
        ({"secrets": {"importFrom": "machineSecrets"}}, {"secrets": {"importFrom": "machineSecrets"}}, None),
        (server("10.9.0.21", "https://bmc/"), server("10.9.0.11", "https://BMC"), "nodes.bmc.url"),
    ],
)
def test_outside_thing_is_recognized_in_each_spelling(ours, theirs, key):
    findings = duplicate_claims(stack("two", "10.9.0.21", **ours), stack("one", "10.9.0.11", **theirs))
    assert [(str(finding.location), finding.check) for finding in findings] == [(key, "shared-with-stack")] * bool(key)


@pytest.mark.parametrize(("path", "remaining"), [("backup.to", ["manifests.gitops.path"]), (None, [])])
def test_waiver_of_either_stack_accepts_a_shared_key(path, remaining):
    keys = gitops() | backup("backups")
    waiver = {"check": "shared-with-stack", "reason": "a fleet", **({"path": path} if path else {})}
    stacks = stack("two", "10.9.0.21", **keys, waivers=[waiver]), stack("one", "10.9.0.11", **keys)
    for pair in (stacks, stacks[::-1]):
        assert [str(finding.location) for finding in duplicate_claims(*pair)] == remaining


SHAREABLE = {
    *("platform.applicationCredential", "platform.externalNetwork", "platform.securityGroups"),
    *("platform.network.id", "platform.network.subnet", "platform.network.ipv6Subnet"),
    *("platform.project", "platform.vpc", "platform.privateNetwork", "platform.gateway.id"),
}
"""The IDs of things that any number of clusters can use at once."""


def unmarked_ids(model, path=""):
    for key, field in fields_of(model).items():
        is_id = "[0-9a-f]{8}" in repr((field.annotation, field.metadata)).replace("a-fA-F", "a-f")
        if section := model_of(field.annotation) or model_of(entry_type(field.annotation)):
            yield from unmarked_ids(section, f"{path}{key}.")
        elif is_id and not any(isinstance(mark, Exclusive) for mark in field.metadata):
            yield path + key


def test_each_id_of_a_platform_resource_is_exclusive_or_known_to_be_shareable():
    assert {key for kind in PLATFORMS for key in unmarked_ids(topology_model(kind))} == SHAREABLE
