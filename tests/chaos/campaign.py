"""Rounds of operations, faults and kills on one cluster, each of which must end with nothing left to do.

A round edits the stack file, switches faults on, runs ``up`` and may kill it. Whatever came of that, no
invariant may be broken; and when the faults are gone, one ``up`` brings the cluster to where the file wants it.
"""

import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from random import Random

import pytest

from talos_stacks.simulator import control
from tests.chaos.cluster import Cluster
from tests.chaos.operations import COMMANDS, EDITS, Act, nodes, without_retired
from tests.e2e.support.rehearsal import Json
from tests.waiting import eventually

FAULTS: Mapping[str, Mapping[str, float]] = {
    "drop": {"every": 3, "answer": 1},
    "delay": {"seconds": 20},
    "reboot-late": {"seconds": 200},
    "never-back": {},
    "full-disk": {},
    "clock-skew": {},
    "image-missing": {},
    "installer-fails": {"exit": 3},
    "rolls-back": {},
    "hangs": {"stage": 5},
}
"""One at a time, on one machine: two are more than three control planes can take."""


class Campaign:
    """Owns what may happen to a cluster; the choices follow from the seed alone."""

    def __init__(self, cluster: Cluster, seed: int, say: Callable[[str], None]) -> None:
        """Take a cluster that is whole."""
        self._cluster = cluster
        self._random = Random(seed)
        self._say = say
        self._seen = 0

    def run(self, steps: int, minutes: float = math.inf) -> int:
        """Do that many operations, faults and kills, and end the last round; return how many there were.

        No round begins after so many ``minutes``.
        """
        done, end = 0, time.monotonic() + 60 * minutes
        while done < steps and time.monotonic() < end:
            done += self._round()
            broken = self._violations()[self._seen :]
            assert not broken, broken
        return done

    def _violations(self) -> list[Json]:
        found: list[Json] = control.status(at=self._cluster.run.socket)["violations"]
        return found

    def _round(self) -> int:
        if self._random.random() < 0.15:
            return self._command()
        steps = [said for _ in range(self._random.randint(1, 6)) if (said := self._act(EDITS))]
        fault = self._fault() if self._random.random() < 0.5 else ""
        self._patience(self._cluster.short if fault else self._cluster.long)
        kills = 0
        while (ended := self._cluster.attempt(self._kill_after())) == "killed":
            kills += 1
        self._say(f"{', '.join(steps) or 'no edit'}; {fault or 'no fault'}; {kills} killed, {ended}")
        assert fault or ended == "ended well", self._cluster.said
        if fault:
            self._heal()
            self._patience(self._cluster.long)
            self._cluster.go_on()
        self._settled()
        return len(steps) + bool(fault) + kills

    def _kill_after(self) -> int:
        """Choose after how many events a run is killed; 0 lets it end."""
        return self._random.choice((1, 1, 1, 2, 2, 3, 5)) if self._random.random() < 0.85 else 0

    def _command(self) -> int:
        said = self._act(COMMANDS)
        self._say(said)
        if "restored" in said:
            self._seen = len(self._violations())  # the majority was lost on purpose
        self._settled()
        return 1

    def _act(self, table: Mapping[Act, int]) -> str:
        (act,) = self._random.choices(list(table), list(table.values()))
        return act(self._cluster, self._random)

    def _fault(self) -> str:
        kind = self._random.choice(sorted(FAULTS))
        name = self._random.choice([*nodes(self._cluster, "controlplane"), *nodes(self._cluster, "worker")])
        if name not in {each["name"] for each in self._cluster.machines}:
            return ""  # it is not there before the file is saved
        self._cluster.fault(name, kind, **FAULTS[kind])
        return f"{kind} at {name}"

    def _patience(self, seconds: int) -> None:
        self._cluster.topology["rollout"]["timeout"] = seconds
        self._cluster.save()

    def _heal(self) -> None:
        """Take the faults away, and bring back what they keep away, as a person would."""
        sick = [each["name"] for each in self._cluster.machines if each["faults"]]
        for name in sick:
            control.clear_fault(name, at=self._cluster.run.socket)
        eventually(lambda: self._at_rest() >= self._names() - {*sick}, within=60, what=f"the boots of all but {sick}")
        for name in {*sick} - self._at_rest():
            self._cluster.power(name, "cycle")

    def _names(self) -> set[str]:
        return {each["name"] for each in self._cluster.machines}

    def _at_rest(self) -> set[str]:
        """The names of machines that go neither up nor down."""
        return {
            each["name"]
            for each in self._cluster.machines
            if each["stage"] in {"running", "maintenance"} and (each["etcd"] is None or each["etcd"]["healthy"])
        }

    def _joined(self):
        return {machine["name"] for machine in self._cluster.machines if machine["joined"]}

    def _settled(self) -> None:
        """Every node of the file is a Node, no other is, none is cordoned, and a further run has nothing to do."""
        without_retired(self._cluster)
        self._cluster.save()
        # After a kill during the last health gate, the next run has nothing to do while that node still boots.
        names = {node["name"] for node in self._cluster.topology["nodes"]}
        eventually(lambda: names <= self._joined(), within=120, what="a running kubelet on every node")
        left = self._cluster.left()
        assert not left, left


@contextmanager
def campaign(cluster: Cluster, seed: int, say: Callable[[str], None]) -> Iterator[Campaign]:
    """A campaign on a new cluster, whose machines boot and install fast."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_SPEED", "100")
        with cluster.living():
            yield Campaign(cluster, seed, say)
