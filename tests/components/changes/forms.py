"""A small cluster in each form of the machine config."""

from talos_stacks.machineconfig.contracts.defaults import PARTS
from tests import versions
from tests.machineconfig.stacks import declined_with

KEPT_PARTS = [part.name for part in PARTS]
FORMS = {
    "fields": {"contract": "v1.13"},
    "documents": {},
    "raised": {"withoutDefaults": declined_with(KEPT_PARTS)},
}
"""The versions of each form. All run the Talos release of a new cluster."""


def cluster(form, changes):
    raw = {
        "name": "mine",
        "versions": {**versions.DEFAULT, **FORMS[form]},
        "secrets": {"generate": True},
        "network": {"nodes": "10.9.0.0/24", "gateway": "10.9.0.1", "vip": "10.9.0.5", "interface": "eth0"},
        "platform": {"kind": "bare-metal"},
        "nodes": [
            {"name": "cp", "role": "controlplane", "address": "10.9.0.11", "installDisk": {"serial": "S1"}},
            {"name": "w", "role": "worker", "address": "10.9.0.21", "installDisk": {"serial": "S2"}},
        ],
    }
    for key, value in changes.items():
        *parents, last = key.split(".")
        parent = raw
        for step in parents:
            parent = parent[int(step)] if step.isdigit() else parent.setdefault(step, {})
        parent[last] = getattr(versions, value) if str(value).startswith("NEXT_") else value
    return raw
