"""Sample foundations and platforms."""

import copy
from collections.abc import Callable, Mapping
from typing import Any, ClassVar, Literal

import yaml

from talos_stacks.topology import Node, Platform
from talos_stacks.topology.types import Text
from tests.topology.stacks import ROOT
from tests.versions import DEFAULT

ID = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
FOUNDATION_OUTPUTS: dict[str, Any] = {
    "project": PROJECT,
    "region": "fr-par",
    "network": {"id": f"fr-par/{ID}", "subnet": "172.16.20.0/24"},
    "gateway": {"id": f"fr-par-1/{ID}", "address": "203.0.113.10", "inside": "172.16.20.2"},
    "database": {"address": "172.16.20.253", "port": 5432.0, "name": "app", "user": "app", "secret": f"fr-par/{ID}"},
    "buckets": {"uploads": "staging-uploads"},
    "registry": "rg.fr-par.scw.cloud/staging",
    "secrets": {},
}


def staging(edit: Callable[[Any], object] = lambda raw: None) -> Any:
    config = yaml.safe_load((ROOT / "Pulumi.staging-foundation.yaml").read_text())["config"]
    raw = copy.deepcopy(config["talos-stacks:foundation"])
    edit(raw)
    return raw


class CloudSettings(Platform):
    """A fake platform."""

    image_platform: ClassVar[str] = "openstack"

    kind: Literal["cloud"]
    """Selects the fake platform."""
    region: Text
    """The region."""


class CloudNode(Node):
    """A node on the fake platform."""

    flavor: Text
    """The node's size."""


def cloud_cluster(talos_platform: str = "hcloud", versions: Mapping[str, str] = DEFAULT) -> Any:
    """Return a cluster of machines with scattered public addresses, which another program has created."""
    return {
        "name": "cloud",
        "versions": dict(versions),
        "platform": {"kind": "bare-metal", "talosPlatform": talos_platform},
        "network": {"nodes": "auto"},
        "nodes": [
            {"name": "cp-1", "role": "controlplane", "address": "203.0.113.17"},
            {"name": "worker-1", "role": "worker", "address": "198.51.100.204"},
        ],
    }
