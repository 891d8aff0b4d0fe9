"""The machine secrets of a cluster that runs: each of its control planes has them all."""

from typing import Any

from talos_stacks.machineconfig.redaction import IN_BUNDLE
from talos_stacks.machinery.importing import Imported, import_secrets_yaml
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.migration.talos.machine import Machine


def secrets_of(control_plane: Machine) -> Imported:
    """Return what ``talosctl gen secrets --from-controlplane-config`` takes; raises RefusedSecrets with every fault."""
    tree: dict[str, Any] = {}
    for path, place in IN_BUNDLE.items():
        if value := control_plane.configuration.find(*path):
            *around, last = place.split(".")
            within = tree
            for key in around:
                within = within.setdefault(key, {})
            within[last] = value
    return import_secrets_yaml(dump([tree]))
