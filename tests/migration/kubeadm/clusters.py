"""Build minimal kubeadm configurations for tests."""

import copy
import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.machinery.releases.versions import Version, read_version
from talos_stacks.migration.kubeadm.convert import Conversion, convert
from talos_stacks.migration.kubeadm.objects import read_texts

BASE: dict[str, Any] = {
    "apiVersion": "kubeadm.k8s.io/v1beta4",
    "kind": "ClusterConfiguration",
    "kubernetesVersion": "v1.33.5",
    "controlPlaneEndpoint": "lb.example.net:6443",
    "networking": {"podSubnet": "10.203.0.0/16", "serviceSubnet": "10.202.0.0/16", "dnsDomain": "corp.test"},
}


def configuration(**changes: Any) -> str:
    """Return a ClusterConfiguration. Each keyword is a path joined with `__`, and None removes the key."""
    config = copy.deepcopy(BASE)
    for path, value in changes.items():
        *parents, last = path.split("__")
        parent = config
        for key in parents:
            parent = parent.setdefault(key, {})
        parent[last] = value
        if value is None:
            del parent[last]
    return json.dumps(config)


def arguments(**flags: object) -> list[dict[str, object]]:
    """Return extraArgs in the v1beta4 format. `_` stands for a hyphen, and a list repeats the flag."""
    pairs = [(name, item) for name, value in flags.items() for item in (value if isinstance(value, list) else [value])]
    return [{"name": name.replace("_", "-"), "value": value} for name, value in pairs]


def converted(
    text: str, *more: str, waive: Mapping[str, str] | None = None, talos: str = str(MIGRATION_TALOS)
) -> Conversion:
    """Convert a ClusterConfiguration and further documents, which are named 1.yaml, 2.yaml and so on."""
    version = read_version(talos)
    assert isinstance(version, Version)
    texts = {"kubeadm.yaml": text, **{f"{number}.yaml": item for number, item in enumerate(more, 1)}}
    return convert(read_texts(texts), "corp", version, None, waive or {})
