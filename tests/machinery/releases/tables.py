"""The modules that must be compared with the source of each Talos release."""

from talos_stacks.machinery.releases.compatibility import (
    NEWEST_TALOS,
)

HAND_WRITTEN_TABLES = (
    "machinery/releases/talos_features.py",
    "machineconfig/impact.py",
    "machineconfig/version_changes/table.py",
    "machinery/arguments.py",
    "machinery/moved_fields.py",
    "simulator/machine/releases.py",
    "topology/images.py",
)
OWNERS = (
    "talos_stacks/machinery/releases/compatibility.py",
    "talos_stacks/machinery/releases/talos_features.py",
    "talos_stacks/machineconfig/version_changes/table.py",
    "talos_stacks/simulator/machine/releases.py",
    "talos_stacks/simulator/image_factory/images.py",
    "talos_stacks/simulator/fake_providers/",  # They describe a provider plugin, and the library that it embeds.
    "talos_stacks/simulator/tools/",  # They pin the versions of other programs.
)
TALOS_MINORS = range(6, NEWEST_TALOS.minor + 3)
"""The numbers that mean Talos in a version 1.x. Those of Kubernetes are higher."""
DIGEST = f"sha256:{'a' * 64}"
