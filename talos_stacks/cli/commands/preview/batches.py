"""The batches in which the nodes of a preview change, if all of them are healthy."""

from collections.abc import Mapping, Sequence

from talos_stacks.cli.commands.preview.changes import KUBERNETES_IMAGES, Preview
from talos_stacks.lifecycle.rollout.order import Batch
from talos_stacks.machineconfig.paths import format_config_path

_IMAGES = {
    "machine.install.image",
    format_config_path("UnattendedInstallConfig", ("installer", "image")),
    *KUBERNETES_IMAGES,
}
"""The config paths that the upgrades roll out, so that applying them afterwards changes nothing."""


def preview_batches(preview: Preview) -> Mapping[str, Sequence[Batch]]:
    """Return the batches of each kind of change, in rollout order."""
    names = {
        "machines": {step.name for step in preview.resources if step.is_machine_update},
        "talos": {name for change in preview.talos for name in change.machines},
        "kubelets": {name for change in preview.kubernetes for name in change.machines or preview.order.positions},
        "configurations": {
            name for change in preview.changed if change.path not in _IMAGES for name in change.machines
        },
    }
    joining = {*preview.joining, *preview.rejoining}
    return {change: list(preview.order.batches(set(nodes) - joining)) for change, nodes in names.items()}
