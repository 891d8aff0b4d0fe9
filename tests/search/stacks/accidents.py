"""An update meets a faulty machine or a kill of Pulumi. The next one, which may be its revert, must converge."""

import json
import os
import shutil
import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from random import Random

from talos_stacks.simulator.rehearsal.update import broken_promises
from tests.documents import document
from tests.e2e.support.killing import locks
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.search.clusters import FOUR, FREE_ADDRESS, Json
from tests.search.stacks import effects
from tests.search.stacks.commands import Command, Trait
from tests.search.stacks.disturbances import Disturbance
from tests.search.stacks.matrix import Combination
from tests.search.stacks.trial import Trial
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH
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
    "etcd-slow": {"stalls": 0.6},
}
"""Only one is active at a time, on one machine. Three control planes cannot tolerate two."""
_KILL_POINTS = {"node-cordoned", "configuration", "installed", "reboot", "boot", "etcd-voting", "etcd-left", "reset"}
_SHORT_TIMEOUT, _LONG_TIMEOUT = 20, 120
"""``rollout.timeout`` with a fault, and without one."""


@dataclass(frozen=True)
class Edit:
    """What the operator changes. ``targets`` has the nodes to draw from."""

    apply: Callable[[Trial, Random], None]
    line: str = "up --stack {stack}"
    targets: tuple[str, ...] = tuple(FOUR.addresses)
    erases: bool = False
    can_be_reverted: bool = True

    def __str__(self) -> str:
        return self.apply.__name__


def upgrade_talos(trial: Trial, _: Random) -> None:
    trial.topology["versions"]["talos"] = NEXT_TALOS_PATCH


def upgrade_kubernetes(trial: Trial, _: Random) -> None:
    trial.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH


def change_environment(trial: Trial, _: Random) -> None:
    patch = document("EnvironmentConfig", variables={"SITE": "north"})
    trial.site.lab.patch(f"node/{trial.cluster.target}/70-site.yaml", patch)


def move_node(trial: Trial, _: Random) -> None:
    trial.node(trial.cluster.target)["address"] = FREE_ADDRESS


def add_node(trial: Trial, dice: Random) -> None:
    name = dice.choice(["cp-4", "w-2"])
    entry = replace(FOUR, addresses={name: FREE_ADDRESS}).entry(name)
    trial.site.add_machine(entry)
    trial.topology["nodes"].append(entry)


def retire_node(trial: Trial, _: Random) -> None:
    trial.node(trial.cluster.target)["retire"] = True


def replace_node(_trial: Trial, _: Random) -> None:
    """The command names the node."""


EDITS = (
    *map(Edit, (upgrade_talos, upgrade_kubernetes, change_environment, move_node)),
    Edit(add_node, can_be_reverted=False),
    Edit(retire_node, targets=("w-1",), erases=True, can_be_reverted=False),
    Edit(replace_node, "replace {target} --stack {stack}", erases=True, can_be_reverted=False),
)


def draw_combination(edit: Edit, dice: Random) -> Combination:
    cluster = replace(FOUR, other_target=dice.choice(edit.targets))
    is_reverted = edit.can_be_reverted and dice.random() < 0.4
    begin_accident = dice.choice([_kill_pulumi, _break_machine])

    def accident(trial: Trial, _: Command) -> None:
        lab = trial.site.lab
        edit.apply(trial, dice)
        trial.save()
        since = len(lab.journal())
        trial.checks += [lambda: _unfinished_work(trial), lambda: _undrained_nodes(lab.journal()[since:])]
        if not is_reverted and edit.apply is not replace_node:  # A preview shows no replacement.
            plan = lab.plan()
            trial.checks.append(lambda: broken_promises(plan, lab.journal(), since, is_finished=True, kills=1))
        end_accident = begin_accident(trial, dice)

        def afterwards() -> None:
            end_accident()
            if is_reverted:
                trial.topology = trial.site.topology(cluster)
                shutil.rmtree(trial.site.project / "patches/node", ignore_errors=True)
            trial.topology["rollout"]["timeout"] = _LONG_TIMEOUT

        trial.afterwards, trial.must_succeed = afterwards, True

    sys.stdout.write(f"The target is {cluster.target}, and the edit is {'reverted' if is_reverted else 'kept'}.\n")
    erases = ((cluster.target, "system"),) if edit.erases else ()
    return Combination(
        Command(str(edit), edit.line, effects.has_state, Trait.NONE, cluster, erases), Disturbance(accident)
    )


def _kill_pulumi(trial: Trial, dice: Random) -> Callable[[], None]:
    lab, events = trial.site.lab, dice.choice([1, 1, 2, 3])
    since = len(lab.journal())

    def kill(_: object) -> None:
        for lock in locks(lab):
            with suppress(OSError):  # The update has just ended.
                os.kill(json.loads(lock.read_text())["pid"], signal.SIGKILL)

    def recover() -> None:
        trial.stage = None
        trial.run(["recover", "--stack", trial.stack])

    sys.stdout.write(f"Pulumi is killed after {events} events.\n")
    trial.stage = lambda: sum(entry["event"] in _KILL_POINTS for entry in lab.journal()[since:]) >= events
    trial.at_stage = kill
    return recover


def _break_machine(trial: Trial, dice: Random) -> Callable[[], None]:
    lab, fault = trial.site.lab, dice.choice(sorted(FAULTS))
    name = dice.choice([trial.cluster.target, dice.choice(list(FOUR.addresses))])

    def unsettled() -> set[str]:
        return {other for other, machine in lab.machines().items() if not _is_settled(machine)}

    def repair() -> None:
        """The operator power-cycles a machine that does not recover."""
        lab.clear(name, fault)
        eventually(lambda: unsettled() <= {name}, within=60, what=f"the boot of every machine but {name}")
        if unsettled():
            lab.power(name, "cycle")

    sys.stdout.write(f"{name} has the fault {fault}.\n")
    lab.fault(name, fault, **FAULTS[fault])
    trial.topology["rollout"]["timeout"] = _SHORT_TIMEOUT
    return repair


def _is_settled(machine: Json) -> bool:
    return machine["stage"] in ("running", "maintenance") and (not machine["etcd"] or machine["etcd"]["healthy"])


def _unfinished_work(trial: Trial) -> Iterator[str]:
    lab = trial.site.lab
    names = {node["name"] for node in trial.topology["nodes"] if not node.get("retire")}
    for name in sorted(names):  # After a kill in the last health gate, an update has nothing to do while a node boots.
        trial.site.wait_for_node(name)
    yield from (f"a preview still has a step for {resource}" for resource in lab.steps())
    leftovers = lab.call(node_leftovers, lab.kubeconfig())
    yield from (f"the Node {name} still has {items}" for name, items in leftovers.items() if items)
    yield from (f"the Node {name} is missing or unexpected" for name in names ^ leftovers.keys())


def _undrained_nodes(entries: list[Json]) -> Iterator[str]:
    """Yield each ready Node that was rebooted or reset without a cordon, or with its pods."""
    ready, cordoned = set(FOUR.addresses), set()
    for entry, following in zip(entries, [*entries[1:], {}], strict=True):
        name, event = entry["machine"], entry["event"]
        if event == "kubelet-joined":
            ready.add(name)
        elif event == "node-cordoned":
            cordoned.add(name)
        elif event in ("node-uncordoned", "maintenance"):
            cordoned.discard(name)
        elif event in ("reboot", "reset", "power-off") and name in ready:
            ready.remove(name)
            if event != "power-off" and (name not in cordoned or following.get("event") == "pods-killed"):
                yield f"{name} was not drained before its {event}"
