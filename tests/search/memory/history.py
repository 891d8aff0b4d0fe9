"""The history of one cluster: round after round of edits, each with an accident, and perhaps with a change of mind.

No accident may lead to a harm. Once it is over, one update must bring the cluster to what the files say.
"""

import re
from dataclasses import replace

from talos_stacks.cli.commands.preview.json_format import plan_json
from tests.components.rollout.memory_updates import Commit
from tests.e2e.support.rehearsal import next_patch
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import LostConnectionError, NotSentError
from tests.search.memory.operations.whole_updates import WholeUpdates

_WORKERS = ("w1", "w2", "w3")
_PAUSE = 90.0
"""Seconds until the user starts the next update."""
_HARM = re.compile(r"without a drain|while \S+ was down|erased|removed from etcd|lost quorum")


def upgrade_talos(commit, _):
    return replace(commit, talos=next_patch(commit.talos))


def upgrade_kubernetes(commit, _):
    return replace(commit, kubernetes=next_patch(commit.kubernetes))


def switch_image(commit, _):
    return replace(commit, extensions=() if commit.extensions else ("siderolabs/iscsi-tools",))


def change_environment(commit, dice):
    return replace(commit, site=f"site{dice.randrange(1000)}")


def change_sysctl(commit, dice):
    patch = f"machine: {{sysctls: {{vm.max_map_count: '{dice.randrange(10**5, 10**6)}'}}}}"
    return replace(commit, patches=((dice.choice(["all", "controlplane", "worker"]), patch),))


def resize_machines(commit, _):
    return replace(commit, memory=commit.memory + 512)


def change_workers(commit, dice):
    """Two workers always stay, so that the application has a place during a drain."""
    if absent := [name for name in _WORKERS if name not in commit.nodes]:
        return replace(commit, nodes=(*commit.nodes, *absent))
    return replace(commit, retiring=(dice.choice(_WORKERS),))


EDITS = (upgrade_talos, upgrade_kubernetes, switch_image, change_environment, change_sysctl, resize_machines)
EDITS += (change_workers,)


def interrupt(updates, _):
    updates.stack.interrupt.set()


def kill(updates, machine):
    """Unlike after Ctrl-C, nothing can clean up."""
    updates.stack.memory.fail("*", NotSentError())
    interrupt(updates, machine)


def lose_answers(updates, _):
    updates.stack.memory.fail("*", LostConnectionError(), times=3, takes_effect=True)


def cut_off(_, machine):
    machine.is_reachable = False


def fail_installer(_, machine):
    machine.installer_exit_code = 3


def roll_back(_, machine):
    machine.rolls_back = True


def boot_late(_, machine):
    machine.boot_seconds = 45


ACCIDENTS = (interrupt, kill, lose_answers, cut_off, fail_installer, roll_back, boot_late)
_INTACT = {"is_reachable": True, "installer_exit_code": 0, "rolls_back": False, "boot_seconds": 0.15}


class History:
    """``story`` has a line for each update of the last round. ``problems`` has what has gone wrong."""

    def __init__(self, world, dice):
        self.story, self.problems = [], []
        self._world, self._memory, self._dice = world, world.memory, dice
        control_planes = dice.choice([("cp1",), ("cp1", "cp2", "cp3")])
        self._commit = Commit(nodes=(*control_planes, *_WORKERS[:2]), timeout=30)
        self._updates = WholeUpdates(world, self._commit)
        self._unfinished = 0
        self._memory.max_calls = ALWAYS

    def play_round(self, edit, accident):
        """Play a round that has this edit among others, and this accident."""
        dice, earlier = self._dice, self._commit
        self.story = [f"The round begins with {earlier}"]
        others = [other for other in EDITS if other is not edit]
        for change in (edit, *dice.sample(others, dice.choice([0, 0, 1, 2]))):
            self._commit = change(self._commit, dice)
        moving = {*self._commit.retiring, *self._commit.nodes} - set(earlier.nodes) | set(self._commit.retiring)
        self._world.harms.clear()
        if not self._update(accident).is_success:
            self._change_mind(earlier)
            if dice.random() < 0.3:
                self._update(dice.choice([interrupt, kill]))
        self.problems += [*self._converge(), *self._harms(moving), *self._memory.problems]
        staying = tuple(name for name in self._commit.nodes if name not in self._commit.retiring)
        self._commit = replace(self._commit, nodes=staying, retiring=())

    def _change_mind(self, earlier):
        """A revert leaves the members as they are in the files."""
        commit = self._commit
        reverted = replace(earlier, nodes=commit.nodes, retiring=commit.retiring)
        self._commit = self._dice.choice([commit, commit, reverted, reverted, change_environment(commit, self._dice)])

    def _update(self, accident=None):
        memory = self._memory
        memory.clock.limit = memory.clock.now + 3600
        memory.clock.advance(_PAUSE)
        if accident:
            self._arrange(accident)
        outages = self._world.harms.outages.copy()
        outcome = self._updates.trial(self._commit).run()
        if outcome.is_success:
            self.problems += self._unplanned(self._world.harms.outages - outages)
        self._unfinished = 0 if outcome.is_success else self._unfinished + 1
        self.story.append(f"{self._commit} {'succeeds' if outcome.is_success else 'fails'}: {outcome.result}")
        memory.clear_hooks()
        for machine in memory.machines.values():
            for field, value in _INTACT.items():
                setattr(machine, field, value)
        return outcome

    def _arrange(self, accident):
        memory, dice = self._memory, self._dice
        machine, changes = memory[dice.choice(sorted(memory.machines))], dice.randint(1, dice.choice([4, 12, 30]))
        pending, target = [accident], len(memory.changes) + changes

        def strike():
            if pending and len(memory.changes) >= target:
                self.story.append(f"{accident.__name__} at {machine.name}, after {memory.changes[-1]}")
                pending.pop()(self._updates, machine)

        memory.after("*", strike, times=ALWAYS)

    def _converge(self):
        # Such a machine joins with the image on its disk, and the next update upgrades it.
        updates = 2 if self._updates.has_outdated_blank_machine(self._commit) else 1
        if not all(self._update().is_success for _ in range(updates)):
            yield "nothing is in the way of the last update, but it fails"
            return
        for effect in self._updates.trial(self._commit).effects:
            if not effect.is_there():
                yield f"it succeeded, but this is untrue: {effect.description}"

    def _unplanned(self, outages):
        """Each unfinished update may cost one more reboot, such as the one that ends its installer."""
        for node in plan_json(self._updates.rollout_plan):
            outages[node["node"]] -= sum(step["reboots"] + step["erases"] for step in node["steps"])
        if (+outages).total() > self._unfinished:
            yield f"{' and '.join(+outages)} went down more often than the plan says"

    def _harms(self, moving):
        """A node that joins or leaves is down on purpose, and only one that retires may be erased."""
        is_single = len(self._memory.control_planes) == 1
        for harm in sorted(filter(_HARM.search, self._world.harms.events)):
            is_meant = any(f"while {name} " in harm for name in moving) or (is_single and "quorum" in harm)
            if not is_meant and not any(harm.startswith(f"{name} erased") for name in self._commit.retiring):
                yield harm
