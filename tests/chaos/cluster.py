"""The cluster of a campaign: the example stack ``lab``, operated with Pulumi and ``talos-stacks``."""

import json
from collections.abc import Callable, Mapping
from pathlib import Path

from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.releases.versions import read_contract
from tests.chaos.workload import assert_cluster_works
from tests.e2e.support.killing import background_up, kill_engine_when, lock_holder, recover, up_log
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.versions import DEFAULT

KILL_POINTS = {"configuration", "installed", "reboot", "boot", "etcd-voting", "etcd-left", "reset", "upgraded"}


class Cluster(Rehearsal):
    """Starts with the versions of a new cluster, unless it gets others."""

    short_timeout, long_timeout = 20, 120
    """``rollout.timeout`` with a fault, and without one."""
    can_upgrade_kubernetes = True
    up_options: tuple[str, ...] = ()

    def __init__(self, folder: Path, versions: Mapping[str, str] = DEFAULT) -> None:
        super().__init__(folder)
        identity = settings.new_identity()
        self.identity = self.project / "identity.txt"
        self.identity.touch(mode=0o600)
        self.identity.write_text(identity)
        self.topology["versions"] = dict(versions)
        self.topology["backup"] = {"recipients": [settings.recipient_of(identity)], "to": "backups"}
        default = self.topology["images"]["default"]["extensions"]
        self.topology["images"]["other"] = {"extensions": [*default, "siderolabs/qemu-guest-agent"]}
        self.node("lab-worker-02")["image"] = "other"
        self.topology["rollout"] = {"timeout": self.long_timeout, "tryTimeout": 10}
        self.save()

    @property
    def has_workloads(self) -> bool:
        """Whether the workers run the pods of a health check preset."""
        return "healthChecks" in self.topology["rollout"]

    @property
    def has_documents(self) -> bool:
        """Whether the contract has documents in place of most v1alpha1 fields."""
        return uses_documents(read_contract(self.topology["versions"]["contract"]))

    @property
    def log_tail(self) -> str:
        """The end of the output of the updates."""
        return up_log(self).read_text()[-4000:]

    def kill_condition(self, events: int) -> Callable[[], bool]:
        """Return a condition that holds after this many new ``KILL_POINTS``. For 0 it never holds."""
        since = len(self.journal())
        return lambda: 0 < events <= sum(entry["event"] in KILL_POINTS for entry in self.journal()[since:])

    def attempt(self, events: int) -> str:
        """Run an update until its ``kill_condition`` holds. Return ``killed``, ``failed`` or ``succeeded``."""
        is_reached = self.kill_condition(events)
        with background_up(self, *self.up_options) as process:
            if kill_engine_when(self, process, lock_holder(self, process), lambda _: is_reached()):
                process.wait(60)
                recover(self)
                return "killed"
            return "failed" if process.wait(LONGEST_RUN) else "succeeded"

    def resume(self) -> None:
        """Run an update that must succeed."""
        self.up(*self.up_options)

    def problems(self) -> list[str]:
        """Return what a preview or `status` finds pending, and the missing, unexpected, cordoned or annotated Nodes."""
        kubeconfig = self.kubeconfig()
        self.call(assert_cluster_works, kubeconfig)
        leftovers = self.call(node_leftovers, kubeconfig)
        names = {node["name"] for node in self.topology["nodes"]}
        pending = json.loads(self.cli_result("status", "--output", "json").stdout)
        edited = [finding for finding in pending["findings"] if "machine config" in finding]
        return [
            *self.steps(),
            *pending["todo"],
            *edited,
            *(name for name in leftovers if leftovers[name]),
            *(names ^ leftovers.keys()),
        ]

    def replace(self, name: str) -> None:
        """Reset a node and let it rejoin under the same name."""
        self.cli("replace", name, "--yes")
