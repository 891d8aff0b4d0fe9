"""Check the Talos release of a node against the published faults in its release record."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.releases.compatibility import defects_of


def check_release_defects(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a Talos release that was withdrawn or has a published serious defect."""
    talos, image = final.topology.talos_of(final.node), final.node.image
    path = ("images", image, "talos") if final.topology.image_of(final.node).talos else ("versions", "talos")
    for defect in defects_of(talos):
        message = f"{defect.problem} (https://github.com/siderolabs/talos/issues/{defect.issue})"
        yield Finding.at(path, talos, message, f"use the latest {talos.contract} release")
