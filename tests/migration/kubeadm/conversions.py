"""The nodes and patches of a converted cluster."""

from typing import Any

from talos_stacks.machinery.yaml.load import load

CONTROL_PLANES = "patches/controlplane/71-corp-kubeadm.yaml.j2"
NODES = "patches/all/71-corp-kubeadm.yaml.j2"


def patch(files: Any, name: str) -> Any:
    """Parse a patch after checking and removing its cluster name condition."""
    lines = files[name].splitlines()
    assert (lines[0], lines[-1]) == ('{% if cluster.name == "corp" %}', "{% endif %}")
    return load("\n".join(lines[1:-1]))[0]


def at(value: Any, path: str) -> Any:
    for key in path.split("/"):
        value = value[key]
    return value
