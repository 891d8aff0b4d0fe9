"""The cluster of a campaign: the lab stack, and what a person does to it with the engine and `talos-stacks`."""

import json
import sys
from collections.abc import Callable
from pathlib import Path

from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.simulator import control
from tests.e2e.support.killing import LONGEST_RUN, holder_of_the_lock, output_of, recover, started, watch
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal

WORTH_A_KILL = {"configuration", "installed", "reboot", "boot", "etcd-voting", "etcd-left", "reset", "upgraded"}


class Cluster(Rehearsal):
    """Begins with the oldest Talos of the way."""

    short, long = 20, 120
    """Seconds that a run waits for a machine: with a fault, and without."""
    has_kubernetes = True
    """Whether a run brings another Kubernetes."""

    def __init__(self, folder: Path) -> None:
        """Have snapshots kept, and somebody who can read them."""
        super().__init__(folder)
        identity = keys.new_identity()
        self.identity = self.project / "identity.txt"
        self.identity.touch(mode=0o600)
        self.identity.write_text(identity)
        self.topology["versions"] = {"talos": "v1.12.4", "kubernetes": "v1.35.0", "contract": "v1.12"}
        self.topology["backup"] = {"recipients": [keys.recipient_of(identity)], "to": "backups"}
        default = self.topology["images"]["default"]["extensions"]
        self.topology["images"]["other"] = {"extensions": [*default, "siderolabs/qemu-guest-agent"]}
        self.node("lab-worker-02")["image"] = "other"
        self.topology["rollout"] = {"timeout": self.long}
        self.save()

    @property
    def machines(self) -> list[Json]:
        """What the lab says of each machine."""
        return control.machines(at=self.run.socket)

    @property
    def said(self) -> str:
        """The last words of runs."""
        return output_of(self).read_text()[-4000:]

    def far(self, events: int) -> Callable[[], bool]:
        """Return what tells whether so many events worth a kill have happened since now; 0 are never enough."""
        since = len(self.journal())
        return lambda: 0 < events <= sum(each["event"] in WORTH_A_KILL for each in self.journal()[since:])

    def attempt(self, events: int) -> str:
        """Run ``up``, killed after so many events where there are so many, 0 for never; return how it ended."""
        far = self.far(events)
        with started(self) as process:
            if watch(self, process, holder_of_the_lock(self, process), lambda _: far()):
                process.wait(60)
                recover(self)
                return "killed"
            return "failed" if process.wait(LONGEST_RUN) else "ended well"

    def go_on(self) -> None:
        """Run ``up`` again, which has to end well."""
        self.up()

    def left(self) -> list[str]:
        """Return what a further run has to do, and what is wrong with the Nodes."""
        kubeconfig = self.run.folder / "kubeconfig.test"
        kubeconfig.touch(mode=0o600)
        kubeconfig.write_text(self.outputs(secrets=True)["kubeconfig"])
        found = json.loads(self.command(sys.executable, str(CHECKOUT / "tests/e2e/support/nodes.py"), str(kubeconfig)))
        names = {each["name"] for each in self.topology["nodes"]}
        return [*self.steps(), *(name for name, marks in found.items() if marks), *(names ^ found.keys())]

    def replace(self, name: str) -> None:
        """Make a machine anew under its name."""
        self.talos_stacks("replace", name, "--yes")

    def talos_stacks(self, *arguments: str) -> str:
        """Run one of the program's own commands inside the lab, and return what it printed."""
        where = ("--project", str(self.project), "--stack", self.stack)
        return self.command(sys.executable, "-m", "talos_stacks.cli", *arguments, *where)
