"""A minimal cluster for each platform: one control plane, one worker, and the platform's required settings."""

import copy
from typing import Any

from tests.versions import DEFAULT

_CLUSTER: dict[str, Any] = {
    "name": "small",
    "versions": DEFAULT,
    "secrets": {"generate": True},
    "network": {"nodes": "10.30.0.0/24", "gateway": "10.30.0.2"},
    "images": {"default": {"extensions": ["siderolabs/gvisor", "siderolabs/kata-containers"]}},
    "nodes": [
        {"name": "small-controlplane", "role": "controlplane", "address": "10.30.0.111"},
        {"name": "small-worker", "role": "worker", "address": "10.30.0.121"},
    ],
}
_PLATFORMS: dict[str, dict[str, Any]] = {
    "bare-metal": {"platform": {}, "node": {"installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}}},
    "openstack": {
        "platform": {
            "authUrl": "https://cloud.example.net:5000/v3",
            "region": "RegionOne",
            "applicationCredential": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41",
            "externalNetwork": "5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90",
        },
        "node": {"flavor": "m1.large"},
    },
    "proxmox": {
        "platform": {"endpoint": "https://pve.example.internal:8006", "host": "pve", "datastore": "local-lvm"},
        "node": {"cores": 2, "memory": 4096},
    },
    "scaleway": {
        "platform": {
            "project": "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40",
            "zone": "fr-par-1",
            "gateway": {"address": "203.0.113.10", "ip": "9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513"},
        },
        "node": {"type": "PRO2-XXS"},
        "folders": ["scaleway"],
    },
}
"""For each platform: its settings, the settings of each node, and the manifest folders that it needs."""


LOAD_BALANCERS = {"workloads": {"load-balancers": {"tcp": ["node-ports"]}}}
"""What a firewall needs beside Scaleway's cloud controller manager."""
OPEN_FORWARDS = {"waivers": [{"check": "open-port-forwards", "reason": "nobody can reach a lab"}]}
"""Accepts port forwards without a firewall."""


def small_cluster(kind: str) -> Any:
    """Return the topology of the minimal cluster on a platform."""
    assert kind in _PLATFORMS, f"the parity tests do not cover {kind}; add it to tests/e2e/support/small.py"
    settings, cluster = copy.deepcopy(_PLATFORMS[kind]), copy.deepcopy(_CLUSTER)
    cluster["platform"] = {"kind": kind, **settings["platform"]}
    cluster["nodes"] = [{**node, **settings["node"]} for node in cluster["nodes"]]
    cluster["manifests"] = {"folders": ["runtime-classes", *settings.get("folders", ())]}
    return cluster
