"""Rounds of changes, faults and kills on one cluster, each of which must converge.

A round edits the stack file, may inject a fault, runs an update and may kill it. No invariant may be violated, whatever
the outcome. After a failure or a kill, the edits may be reverted, or followed by another. Once the fault is cleared,
one update must bring the cluster to the desired state, with the drains, reboots and erasures of the plan. A cluster
with workloads also has incidents: each one at the start, and later at random.
"""

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from random import Random

import pytest

from talos_stacks.simulator import control
from tests.chaos.cluster import Cluster
from tests.chaos.incidents import INCIDENTS
from tests.chaos.operations import (
    COMMANDS,
    EDITS,
    Action,
    Files,
    change_environment,
    change_sysctl,
    delete_retired_entries,
    move_node,
    names_with_role,
    revert,
)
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
"""Only one is active at a time, on one machine. Three control planes cannot tolerate two."""


class Campaign:
    """Chooses what happens to a cluster. The choices depend only on the seed."""

    def __init__(self, cluster: Cluster, seed: int, report: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._random = Random(seed)
        self._incident_random = Random(f"incidents {seed}")
        self._move_random = Random(f"moves {seed}")
        self._change_random = Random(f"changes of mind {seed}")
        self._files = Files.of(cluster)
        self._has_moved = False
        self._report = report
        self._expected_violations = 0
        self._incidents = list(INCIDENTS) if cluster.has_workloads else []
        self._checked_entries = 0

    def run(self, steps: int, minutes: float = math.inf) -> int:
        """Run rounds until there were ``steps`` changes, faults and kills, or ``minutes`` have passed.

        The last round always finishes. Returns the number of steps.
        """
        done, end = 0, time.monotonic() + 60 * minutes
        while done < steps and time.monotonic() < end:
            self._files = Files.of(self._cluster)
            done += self._choose_round()
            violations = self._violations()[self._expected_violations :]
            assert not violations, violations
            self._assert_drained()
        return done

    def _assert_drained(self) -> None:
        """Assert that no Ready Node was rebooted or reset without a cordon, or with its pods."""
        journal, ready, cordoned = self._cluster.journal(), set(), set()
        for index, entry in enumerate(journal):
            name, event = entry["machine"], entry["event"]
            if event == "kubelet-joined":
                ready.add(name)
            elif event == "node-cordoned":
                cordoned.add(name)
            elif event in ("node-uncordoned", "maintenance"):
                cordoned.discard(name)
            elif event in ("reboot", "reset", "power-off") and name in ready:
                ready.remove(name)
                if event != "power-off" and index >= self._checked_entries:
                    had_pods = any(after["event"] == "pods-killed" for after in journal[index + 1 : index + 2])
                    assert name in cordoned and not had_pods, f"not drained: {entry}\n{self._cluster.log_tail}"
        self._checked_entries = len(journal)

    def _violations(self) -> list[Json]:
        return control.status(at=self._cluster.run.socket)["violations"]

    def _choose_round(self) -> int:
        if self._incidents:
            return self._run_incident(self._incidents.pop())
        if self._cluster.has_workloads and self._incident_random.random() < 0.1:
            return self._run_incident(self._incident_random.choice(INCIDENTS))
        if not self._has_moved or self._move_random.random() < 0.1:  # Even a short campaign has one.
            self._has_moved = True
            return self._update([move_node(self._cluster, self._move_random)])
        if self._random.random() < 0.15:
            return self._run_command()
        steps = [description for _ in range(self._random.randint(1, 6)) if (description := self._perform(EDITS))]
        return self._update(steps)

    def _update(self, steps: Sequence[str]) -> int:
        """Roll out these edits, with a fault and kills."""
        fault = self._inject_fault() if self._random.random() < 0.5 else ""
        self._set_timeout(self._cluster.short_timeout if fault else self._cluster.long_timeout)
        kills, plan, since = 0, self._cluster.plan(), len(self._cluster.journal())
        while (outcome := self._cluster.attempt(self._kill_after())) == "killed":
            kills += 1
            if self._change_random.random() < 0.25:
                break
        self._report(f"{', '.join(steps) or 'no edit'}; {fault or 'no fault'}; {kills} killed, {outcome}")
        assert fault or outcome != "failed", self._cluster.log_tail
        if outcome == "killed" or (outcome == "failed" and self._change_random.random() < 0.6):
            if fault:
                self._clear_faults()
            return len(steps) + bool(fault) + kills + self._change_mind()
        if fault:
            self._clear_faults()
            self._set_timeout(self._cluster.long_timeout)
            rest, resumed = self._cluster.plan(), len(self._cluster.journal())
            self._cluster.resume()
            self._cluster.assert_kept(rest, resumed, is_finished=False)
        self._assert_converged()
        self._cluster.assert_kept(plan, since, kills=kills + (outcome == "failed"))
        return len(steps) + bool(fault) + kills

    def _change_mind(self) -> int:
        """Revert the edits of an unfinished update, or add another. The next update may be killed too."""
        if self._change_random.random() < 0.7:
            description = self._revert()
        else:
            description = self._change_random.choice((change_sysctl, change_environment))(
                self._cluster, self._change_random
            )
        self._set_timeout(self._cluster.long_timeout)
        outcome = self._cluster.attempt(self._change_random.choice((0, 0, 1, 2)))
        self._report(f"  then {description}; {outcome}")
        assert outcome != "failed", self._cluster.log_tail
        if outcome == "killed":
            self._cluster.resume()
        self._assert_converged()
        return 1

    def _revert(self) -> str:
        return revert(self._cluster, self._files)

    def _kill_after(self) -> int:
        """Choose the number of events after which an update is killed. 0 lets it finish."""
        return self._random.choice((1, 1, 1, 2, 2, 3, 5)) if self._random.random() < 0.85 else 0

    def _run_incident(self, incident: Action) -> int:
        self._set_timeout(self._cluster.long_timeout)
        self._report(incident(self._cluster, self._incident_random))
        self._assert_converged()
        return 1

    def _run_command(self) -> int:
        description = self._perform(COMMANDS)
        self._report(description)
        if "restored" in description:
            self._expected_violations = len(self._violations())  # Quorum was lost on purpose.
            self._checked_entries = len(self._cluster.journal())  # Nothing can drain without it.
        self._assert_converged()
        return 1

    def _perform(self, table: Mapping[Action, int]) -> str:
        (action,) = self._random.choices(list(table), list(table.values()))
        return action(self._cluster, self._random)

    def _inject_fault(self) -> str:
        kind = self._random.choice(sorted(FAULTS))
        name = self._random.choice(
            [*names_with_role(self._cluster, "controlplane"), *names_with_role(self._cluster, "worker")]
        )
        if name not in self._cluster.machines():
            return ""  # A new node has no machine until the stack file is saved.
        self._cluster.fault(name, kind, **FAULTS[kind])
        return f"{kind} at {name}"

    def _set_timeout(self, seconds: int) -> None:
        self._cluster.topology["rollout"] |= {"timeout": seconds, "healthCheckTimeout": 3 * seconds}
        self._cluster.save()

    def _clear_faults(self) -> None:
        """Clear the faults, and power-cycle the machines that do not recover, as an operator would."""
        faulty = {name for name, machine in self._cluster.machines().items() if machine["faults"]}
        for name in faulty:
            control.clear_fault(name, at=self._cluster.run.socket)
        others = self._cluster.machines().keys() - faulty
        eventually(lambda: self._stable() >= others, within=60, what=f"the boot of every machine except {faulty}")
        for name in faulty - self._stable():
            self._cluster.power(name, "cycle")

    def _stable(self) -> set[str]:
        """Return the machines that are neither starting nor stopping."""
        return {
            name
            for name, machine in self._cluster.machines().items()
            if machine["stage"] in {"running", "maintenance"} and (not machine["etcd"] or machine["etcd"]["healthy"])
        }

    def _joined(self) -> set[str]:
        return {name for name, machine in self._cluster.machines().items() if machine["joined"]}

    def _assert_converged(self) -> None:
        """Assert that Kubernetes has just the desired Nodes, none cordoned or cut off, and no change is pending."""
        delete_retired_entries(self._cluster)
        self._cluster.save()
        # After a kill during the last health gate, the next update has nothing to do while that node still boots.
        names = {node["name"] for node in self._cluster.topology["nodes"]}
        eventually(lambda: names <= self._joined(), within=120, what="a running kubelet on every node")
        problems = self._cluster.problems()
        assert not problems, problems


@contextmanager
def campaign(
    cluster: Cluster,
    seed: int,
    report: Callable[[str], None],
    storage: str | None = None,
    kind: type[Campaign] = Campaign,
) -> Iterator[Campaign]:
    """Start a campaign on a new cluster whose machines boot and install quickly. ``storage`` names a preset."""
    if storage:
        cluster.topology["rollout"]["healthChecks"] = [storage]
        cluster.save()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_SPEED", "100")
        patch.setenv("LAB_LONGHORN_DISKS", "repair")
        with cluster.deployed():
            yield kind(cluster, seed, report)
