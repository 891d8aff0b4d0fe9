"""Small, complete stacks for rendering tests, and helpers to vary them."""

import copy
import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.findings import Finding, FindingsError, merge_by_node
from talos_stacks.machineconfig import Patch, PlanError, make_plan
from talos_stacks.machineconfig.checks import patch_findings
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.render import render_node as rendered_node
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.project.lock import ProjectLock
from talos_stacks.topology import Node, Topology, load
from tests.machineconfig.single_sign_on import SSO
from tests.versions import DEFAULT

PATCHES = Path(__file__).parents[2] / "patches"

_MACHINE = {"cores": 4, "memory": 8192, "diskSize": 40, "networkDevices": [{}]}
"""A virtual machine with eth0 and eth1."""
_HOMELAB: dict[str, Any] = {
    "name": "homelab",
    "versions": DEFAULT,
    "network": {
        "nodes": "192.168.1.0/24",
        "gateway": "192.168.1.1",
        "nameservers": ["192.168.1.1"],
        "vip": "192.168.1.120",
        "cni": "none",
    },
    "images": {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}},
    "platform": {
        "kind": "proxmox",
        "endpoint": "https://pve.example.internal:8006",
        "host": "pve",
        "datastore": "local-lvm",
    },
    "nodes": [
        {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", **_MACHINE},
        {"name": "w1", "role": "worker", "address": "192.168.1.122", **_MACHINE},
    ],
}


def raw(**changes: Any) -> dict[str, Any]:
    """Return a Proxmox stack with one control plane node and one worker. In a keyword, ``__`` separates nested keys."""
    cluster = copy.deepcopy(_HOMELAB)
    for path, value in changes.items():
        *parents, last = path.split("__")
        parent = cluster
        for key in parents:
            parent = parent.setdefault(key, {})
        parent[last] = value
    return cluster


ONE_INTERFACE: dict[str, Any] = {"nodes": [{**node, "networkDevices": []} for node in _HOMELAB["nodes"]]}


def stack(**changes: Any) -> Topology:
    """Load the topology of ``raw(**changes)``."""
    return load(raw(**changes))


def declined_with(parts: Sequence[str]) -> list[str]:
    """Return ``withoutDefaults`` for some kept parts. The API server's fields cannot serve the readiness check."""
    return [*parts, "kubeprism-readiness"]


OLD = {"talos": "v1.11.6", "kubernetes": "v1.33.1", "contract": "v1.11"}
IN_FIELDS = {**DEFAULT, "contract": "v1.13"}
"""The default Talos release with the last contract that has all settings in v1alpha1 fields."""
TALOS_NETWORK: dict[str, Any] = {"network__cni": "flannel", "network__kubeProxy": True}
"""Makes Talos run Flannel and kube-proxy."""
BARE_METAL: dict[str, Any] = {
    "platform": {"kind": "bare-metal"},
    "nodes": [
        {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "installDisk": {"serial": "S1"}},
        {"name": "w1", "role": "worker", "address": "192.168.1.122", "installDisk": "/dev/disk/by-id/x"},
    ],
    "network__interface": "enp3s0",
}
BONDED: dict[str, Any] = {
    "platform": {
        "kind": "bare-metal",
        "link": {
            "name": "bond0",
            "mtu": 1500,
            "bond": {"members": ["0000:18:00.0", "0000:18:00.1"]},
            "vlan": {"id": 20},
        },
    },
    "nodes": BARE_METAL["nodes"],
}
"""Bare metal with every address on VLAN 20 of a bond."""

DUAL: dict[str, Any] = {
    **BONDED,
    "nodes": [
        {**node, "address": [node["address"], second]}
        for node, second in zip(BARE_METAL["nodes"], ("fd00:1::a1", "fd00:1::b1"), strict=True)
    ],
    "network__nodes": ["192.168.1.0/24", "fd00:1::/64"],
    "network__gateway": ["192.168.1.1", "fe80::1"],
    "network__vip": ["192.168.1.120", "fd00:1::120"],
    "network__podSubnets": ["10.244.0.0/16", "fd00:244::/56"],
    "network__serviceSubnets": ["10.96.0.0/12", "fd00:96::/112"],
    "firewall": {"talosApi": ["0.0.0.0/0", "::/0"]},
}
"""The bonded stack with dual-stack addresses."""
IPV6_FIRST: dict[str, Any] = {
    **DUAL,
    "nodes": [{**node, "address": node["address"][::-1]} for node in DUAL["nodes"]],
    **{f"network__{key}": DUAL[f"network__{key}"][::-1] for key in ("vip", "podSubnets", "serviceSubnets")},
}

_CP1, _W1 = _HOMELAB["nodes"]
_DNS_ENDPOINT = {"endpoint": "https://k8s.example.net:6443"}
VARIANTS: dict[str, dict[str, Any]] = {
    "plain": {},
    "bare-metal": BARE_METAL,
    "bonded": BONDED,
    "dual-stack": DUAL,
    "ipv6-first": IPV6_FIRST,
    "one-interface": ONE_INTERFACE,
    "schedulable": {"allowSchedulingOnControlPlanes": True},
    "custom-links": {"nodes": [_CP1, {**_W1, "customLinks": True}]},
    "behind-a-name": _DNS_ENDPOINT,
    "leased": {
        "platform__dhcp": True,
        "nodes": [{**_CP1, "mac": "BC:24:11:00:00:01"}, {**_W1, "mac": "BC:24:11:00:00:02"}],
    },
    "two-workers": {"nodes": [_CP1, _W1, {**_W1, "name": "w2", "address": "192.168.1.123"}]},
    "mirrored": {"network__registryMirrors": {"docker.io": ["https://mirror.example.net"]}},
    "talos-access": SSO,
    "talos-network": TALOS_NETWORK,
    "with-a-role": {"roles": {"db": {"labels": {"example.net/db": "yes"}}}, "nodes": [_CP1, {**_W1, "role": "db"}]},
    "without-discovery": {"network__discovery": False},
    "without-interface": {**BARE_METAL, "network__interface": None, "network__vip": None, **_DNS_ENDPOINT},
}
"""Valid stacks as changes for ``raw``, by the names that the tables of mistakes use."""


def write(root: Path, files: dict[str, str]) -> Path:
    """Write files below a patches directory, and return that directory."""
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return root


class RenderingError(FindingsError):
    """The patches of one or more nodes failed to render."""


def render_node(topology: Topology, node: Node, *, root: Path) -> tuple[Patch, ...]:
    """Render a node's patches, or raise RenderingError."""
    result = rendered_node(topology, node, Sources(root, lock=ProjectLock(uses_built_in_patches=False)))
    if result.findings:
        raise RenderingError(result.findings)
    return result.patches


def render_cluster(topology: Topology, *, root: Path) -> dict[str, tuple[Patch, ...]]:
    """Render the patches of all nodes, or raise RenderingError."""
    plan, findings = unchecked_plan(topology, root)
    if findings:
        raise RenderingError(findings)
    return dict(plan.patches)


def check_patches(topology: Topology, patches: Mapping[str, Sequence[Patch]]) -> tuple[Finding, ...]:
    """Run the patch checks, without the final config checks."""
    return merge_by_node(finding for finding in patch_findings(topology, patches) if not is_waived(topology, finding))


def rendered(topology: Topology, name: str, root: Path = PATCHES) -> tuple[Patch, ...]:
    """Render the patches of a node, given by name."""
    return render_node(topology, topology.node(name), root=root)


def render_errors(topology: Topology, name: str, root: Path) -> tuple[Finding, ...]:
    """Return the findings from a rendering that must fail."""
    try:
        rendered(topology, name, root)
    except RenderingError as error:
        return error.findings
    raise AssertionError("the rendering did not fail")


def patch_check_lines(topology: Topology, root: Path) -> list[str]:
    """Return the patch check findings for all nodes as text, without the check ids."""
    patches = {node.name: rendered(topology, node.name, root) for node in topology.nodes}
    return [str(replace(finding, check="")) for finding in check_patches(topology, patches)]


def errors_and_warnings(folder: Path, files: dict[str, str], **changes: Any) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the errors and the warnings for a stack that has ``files`` in addition to the built-in patches."""
    root = folder / "patches"
    shutil.copytree(PATCHES, root, dirs_exist_ok=True)
    try:
        return (), make_plan(raw(**changes), patches=write(root, files)).warnings
    except PlanError as error:
        for finding in error.findings:  # An import must not waive these.
            assert finding.is_fatal or not re.search(r"will not (start|boot)\b", finding.message), finding
        return error.lines, error.plan.warnings if error.plan else ()
