"""Explain a wait for the health checks in which Longhorn lacks an erased disk."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import Report, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.health.workload.erased_disks import GUIDE, LonghornDisks, find_stuck_volumes
from talos_stacks.lifecycle.health.workload.presets import LONGHORN
from talos_stacks.lifecycle.health.workload.spec import Check

REPAIR_SECONDS = 600.0
"""How long a wait that cannot end by itself continues, so that the user can add the disk meanwhile."""
_HINT = (
    f"add the disk again with the commands that `talos-stacks doctor` prints ({GUIDE}); then continue an update with"
    " `talos-stacks up`, but do not repeat a command that has already erased the node"
)


class ErasedDiskWatch:
    """Warns about each erased disk once during one wait."""

    def __init__(self, checks: Sequence[Check], report: Report) -> None:
        self._checks_longhorn = any(check.preset == "longhorn" or check.api_version == LONGHORN for check in checks)
        self._report = report
        self._reported: set[str] = set()

    async def explain(self, client: Client, unmet: Unmet) -> Unmet:
        """Return the result of a failed poll, or its cause if a volume cannot recover without an erased disk."""
        if unmet.final or not self._checks_longhorn:
            return unmet
        try:
            disks = await LonghornDisks.read(client)
            stuck = await find_stuck_volumes(client, disks)
        except KubernetesError:
            return unmet
        for problem, fix in disks.describe():
            if problem not in self._reported:
                self._reported.add(problem)
                warn(self._report, f"{problem}; {fix}")
        if not stuck:
            return unmet
        nodes = join_names(sorted({disk.node for disk in disks.erased}))
        seen = f"too few other nodes remain for the replicas of {join_names(stuck, limit=3)}"
        return Unmet(seen, _HINT, f"you to add the erased disk of {nodes} to Longhorn", final_after=REPAIR_SECONDS)
