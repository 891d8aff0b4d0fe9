"""Decide which replicated systems a lab simulates, and on which nodes."""

import contextlib
from pathlib import Path

from talos_stacks.simulator.lab.health_checks import available_presets, checks_in
from talos_stacks.simulator.machine.storage import StorageLayout
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled, storage_systems
from talos_stacks.simulator.stackfile import StackError, StackFile, path_of, read


class LayoutReader:
    """Follows the lab's stack file. A system stays installed when its health check is removed."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._chosen = storage_systems()
        self._repairs_disks = is_enabled("LAB_LONGHORN_DISKS")
        self._layout = StorageLayout(self._chosen or frozenset())
        self._version: tuple[Path, int] | None = None

    def __call__(self) -> StorageLayout:
        """Return the current layout. A stack file that cannot be read changes nothing."""
        with contextlib.suppress(KeyError, OSError, StackError):
            root = Path(self._run.settings()["root"])
            version = root, path_of(self._run.stack, root).stat().st_mtime_ns
            if version != self._version:
                self._version = version
                self._layout = self._layout_of(read(self._run.stack, root))
        return self._layout

    def _layout_of(self, stack: StackFile) -> StorageLayout:
        presets = [check.get("preset") for check in checks_in(stack.cluster)]
        systems = self._layout.systems.union(
            name for name in available_presets(self._run.settings()) if name in presets
        )
        has_workers = stack.leaves_topology_to_program or len(stack.control_planes) < len(stack.nodes)
        return StorageLayout(
            systems if self._chosen is None else self._chosen,
            {str(node.get("name")): str(node.get("zone") or "") for node in stack.nodes},
            bool(stack.cluster.get("allowSchedulingOnControlPlanes", not has_workers)),
            self._repairs_disks,
            deletes_volumes=stack.platform == "proxmox",
        )
