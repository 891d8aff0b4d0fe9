"""Small kubeadm clusters for tests, easy to change in one thing."""

import copy
import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.migration.kubeadm.convert import Transcription, transcribe
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.versions import Version, read_version

BASE: dict[str, Any] = {
    "apiVersion": "kubeadm.k8s.io/v1beta4",
    "kind": "ClusterConfiguration",
    "kubernetesVersion": "v1.33.5",
    "controlPlaneEndpoint": "lb.example.net:6443",
    "networking": {"podSubnet": "10.203.0.0/16", "serviceSubnet": "10.202.0.0/16", "dnsDomain": "corp.test"},
}


def configuration(**changes: Any) -> str:
    """A ClusterConfiguration; a change is a path with `__` between its keys, None takes something out."""
    found = copy.deepcopy(BASE)
    for path, value in changes.items():
        *above, last = path.split("__")
        at = found
        for key in above:
            at = at.setdefault(key, {})
        at[last] = value
        if value is None:
            del at[last]
    return json.dumps(found)


def arguments(**given: object) -> list[dict[str, object]]:
    """Arguments as v1beta4 has them; `_` stands for a hyphen, and a list for one that is there several times."""
    pairs = [(name, each) for name, value in given.items() for each in (value if isinstance(value, list) else [value])]
    return [{"name": name.replace("_", "-"), "value": value} for name, value in pairs]


def transcribed(text: str, *more: str, waive: Mapping[str, str] | None = None, talos: str = "v1.13.9") -> Transcription:
    """What becomes of a ClusterConfiguration and of more documents: files called 1.yaml and so on."""
    version = read_version(talos)
    assert isinstance(version, Version)
    texts = {"kubeadm.yaml": text, **{f"{number}.yaml": each for number, each in enumerate(more, 1)}}
    return transcribe(read_texts(texts), "corp", version, None, waive or {})
