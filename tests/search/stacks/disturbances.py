"""What an operator gets wrong, or what happens meanwhile. A rule says which commands each can affect."""

import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cache

import pyrage

from talos_stacks.simulator import control
from tests.cli.parsers import leaf_commands
from tests.search.clusters import COPY, FREE_ADDRESS, SMALL, TRIO, Cluster, Json
from tests.search.stacks import talos_calls
from tests.search.stacks.commands import Command, Trait, add_patch
from tests.search.stacks.trial import Trial

Rule = Callable[[Command], bool]
_SHORT_TIMEOUT = 10
"""Seconds, for a command that is expected to wait in vain."""


@dataclass(frozen=True)
class Disturbance:
    """``apply`` changes a trial before the command's own preparation."""

    apply: Callable[[Trial, Command], None]
    rule: Rule = lambda _: True
    """Whether a command can be affected. It does not select a variant."""
    also: tuple[str, ...] = ()
    """The names of more commands."""

    @property
    def name(self) -> str:
        return self.apply.__name__

    def affects(self, command: Command) -> bool:
        return command.name in self.also or (Trait.VARIANT not in command.traits and self.rule(command))


def _having(traits: Trait, cluster: Cluster | None = None) -> Rule:
    return lambda command: traits in command.traits and cluster in (None, command.cluster)


def _no_command(_: Command) -> bool:
    return False


@cache
def _commands_with_talosconfig() -> tuple[str, ...]:
    return tuple(f"{name} " for name, it in leaf_commands().items() if "--talosconfig" in it.option_names)


def _takes_talosconfig(command: Command) -> bool:
    return command.line.startswith(_commands_with_talosconfig())


def _other(trial: Trial) -> Cluster:
    return TRIO if trial.cluster is SMALL else SMALL


def undisturbed(trial: Trial, _: Command) -> None:
    """The control."""
    trial.must_succeed = True


def shifted_addresses(trial: Trial, _: Command) -> None:
    """An edit of a range is pending, so the target's entry has the address at which its sibling runs."""
    cluster = trial.cluster
    trial.node(cluster.target)["address"] = cluster.addresses[cluster.sibling]
    trial.node(cluster.sibling)["address"] = FREE_ADDRESS


def swapped_addresses(trial: Trial, _: Command) -> None:
    cluster = trial.cluster
    trial.node(cluster.target)["address"] = cluster.addresses[cluster.sibling]
    trial.node(cluster.sibling)["address"] = cluster.addresses[cluster.target]


def other_role(trial: Trial, _: Command) -> None:
    node = trial.node(trial.cluster.target)
    node["role"] = "controlplane" if node["role"] == "worker" else "worker"


def other_cluster_name(trial: Trial, _: Command) -> None:
    trial.topology["name"] = _other(trial).name


def older_file(trial: Trial, _: Command) -> None:
    """The commit that added the sibling is reverted."""
    trial.topology["nodes"].remove(trial.node(trial.cluster.sibling))


def entry_removed_after_refusal(trial: Trial, command: Command) -> None:
    """The state is lost, and its rebuild is refused because the sibling differs. The operator removes that entry."""
    site = trial.site

    def refuse_rebuild() -> None:
        site.lose_state(trial.stack)
        add_patch(trial, trial.cluster.sibling)
        refusal = trial.run(["recover", "--stack", trial.stack, "--talosconfig", trial.talosconfig])
        assert refusal.code == 1 and trial.cluster.sibling in refusal.output, refusal.output
        shutil.rmtree(site.project / "patches/node")

    site.once(f"refused rebuild of {trial.stack}", refuse_rebuild)
    trial.has_lost_state = True
    if trial.cluster is TRIO:
        trial.topology["rollout"]["timeout"] = _SHORT_TIMEOUT  # commands wait for the unknown member to leave
    older_file(trial, command)


def other_clusters_address(trial: Trial, _: Command) -> None:
    other = _other(trial)
    trial.node(trial.cluster.target)["address"] = other.addresses[other.target]


def _select_copy(trial: Trial) -> None:
    """Copy the stack file under another name. It keeps the names and addresses of the nodes."""
    trial.stack = trial.topology["name"] = COPY.name
    trial.named.clear()


def _copy_with_secrets(trial: Trial) -> None:
    _select_copy(trial)
    trial.topology["secrets"] = {
        "generate": False,
        "importFrom": str(trial.site.export(trial.cluster) / "secrets.yaml"),
    }


def copied_stack(trial: Trial, _: Command) -> None:
    """The copy has the original's secrets and addresses, and its first update has been refused."""
    _copy_with_secrets(trial)

    def refuse_update() -> None:
        refusal = trial.run(["up", "--stack", trial.stack, "--yes", "--skip-preview"])
        assert refusal.code == 1, refusal.output

    trial.site.once(f"refused copy of {trial.cluster.name}", refuse_update)


def copied_stack_for_a_restore(trial: Trial, _: Command) -> None:
    """A restore drill has the original's secrets, snapshot and addresses."""
    site = trial.site
    _copy_with_secrets(trial)
    plaintext = site.home / "plaintext.db"
    plaintext.write_bytes(pyrage.decrypt(site.snapshot(trial.cluster).read_bytes(), [site.key]))
    trial.topology["bootstrap"] = {"recoverFrom": str(plaintext)}


def other_clusters_talosconfig(trial: Trial, command: Command) -> None:
    """Two sites have the same node names and addresses, and the route and the talosconfig are the other site's."""
    _select_copy(trial)
    if "--talosconfig" not in command.line:
        trial.options += ["--talosconfig", trial.talosconfig]


def other_clusters_snapshot(trial: Trial, _: Command) -> None:
    trial.snapshot_of = _other(trial)
    trial.named.clear()


def _retire_sibling(topology: Json) -> None:
    topology["nodes"][-1]["retire"] = True


def edit_after_preview(trial: Trial, _: Command) -> None:
    """The sibling is retired after the preview has read the files, and before its result is shown."""
    trial.after_preview = _retire_sibling


def edit_during_question(trial: Trial, _: Command) -> None:
    def edit() -> None:
        _retire_sibling(trial.topology)
        trial.save()

    trial.before_answer = edit


def other_machine_during_question(trial: Trial, _: Command) -> None:
    """A colleague moves the target away, and gives its address to another node of the same cluster."""
    site, target = trial.site, trial.cluster.target
    address = trial.cluster.addresses[target]

    def exchange() -> None:
        control.delete_machine(target, at=site.lab.run.socket)
        site.add_machine(replace(trial.cluster, addresses={"stranger": address}).entry("stranger"))
        site.lab.call(talos_calls.configure, address, site.configs[target].replace(target, "stranger"))
        site.wait_for_node("stranger")

    trial.before_answer = exchange


def member_fails_during_question(trial: Trial, _: Command) -> None:
    trial.topology["rollout"]["timeout"] = _SHORT_TIMEOUT  # the command waits for the member
    trial.before_answer = lambda: trial.site.lab.power(trial.cluster.sibling, "off")


def lost_members_return_during_question(trial: Trial, _: Command) -> None:
    """The cluster works again, so the operator no longer means to erase anything."""
    lost = (trial.cluster.target, trial.cluster.sibling)

    def power_on() -> None:
        for name in lost:
            trial.site.lab.power(name, "on")
        for name in trial.cluster.addresses:
            trial.site.wait_for_node(name)

    trial.named.clear()
    trial.before_answer = power_on


def _swap_disk_names(trial: Trial, first: int, second: int) -> None:
    site, target = trial.site, trial.cluster.target
    site.lab.fault(target, "disks-swap", first=first, second=second)
    site.lab.power(target, "cycle")
    site.wait_for_node(target)


def system_disk_renamed(trial: Trial, _: Command) -> None:
    """Since the last boot, the target's system disk is /dev/sdb, and a data disk is /dev/sda."""
    _swap_disk_names(trial, 0, 1)


def disks_swap_during_question(trial: Trial, _: Command) -> None:
    trial.before_answer = lambda: _swap_disk_names(trial, 1, 2)


def disks_swap_after_failure(trial: Trial, command: Command) -> None:
    """The first attempt gives up on the reboot, in which the data disks swap their names."""
    lab, target, rollout = trial.site.lab, trial.cluster.target, trial.topology["rollout"]
    lab.fault(target, "never-back")
    lab.fault(target, "disks-swap")
    timeout = rollout["timeout"]
    rollout["timeout"] = _SHORT_TIMEOUT
    failure = trial.run(command.words(trial))
    assert failure.code == 1 and trial.entries("erased"), failure.output
    rollout["timeout"] = timeout
    since = len(lab.journal())
    lab.clear(target, "never-back")
    trial.site.wait_for_node(target)
    trial.attempts[-1].entries.extend(lab.journal()[since:])


def disk_is_full(trial: Trial, _: Command) -> None:
    trial.file_limit = 0


def disk_fills(trial: Trial, _: Command) -> None:
    """A short file fits, but neither the machine secrets nor a snapshot."""
    trial.file_limit = 4096


def home_is_unwritable(trial: Trial, _: Command) -> None:
    trial.environment["XDG_STATE_HOME"] = str(trial.site.key_file / "not-a-folder")


def _erases_target(command: Command) -> bool:
    return any(machine == command.cluster.target for machine, _ in command.erases)


CONTROL = Disturbance(undisturbed)
DISTURBANCES = (
    Disturbance(shifted_addresses, also=("reboot-member",)),
    Disturbance(swapped_addresses, also=("up",)),
    Disturbance(other_role, also=("reboot-member",)),
    Disturbance(other_cluster_name),
    Disturbance(older_file, also=("reboot-member",)),
    Disturbance(entry_removed_after_refusal, also=("up-unchanged",)),
    Disturbance(other_clusters_address),
    Disturbance(copied_stack),
    Disturbance(copied_stack_for_a_restore, _no_command, also=("up-unchanged",)),  # only a first update restores
    Disturbance(other_clusters_talosconfig, _takes_talosconfig),
    Disturbance(other_clusters_snapshot, lambda command: "{snapshot}" in command.line),
    Disturbance(edit_after_preview, _having(Trait.UPDATES), also=("up-unchanged", "up-all")),
    # The other commands have read the files before they ask, and run no program that reads them again.
    Disturbance(edit_during_question, _having(Trait.UPDATES), also=("up-all", "recover", "destroy")),
    Disturbance(other_machine_during_question, _having(Trait.NAMES_TARGET, SMALL), also=("up",)),
    Disturbance(member_fails_during_question, _having(Trait.NAMES_TARGET, TRIO), also=("reboot-member",)),
    Disturbance(lost_members_return_during_question, _no_command, also=("restore-lost",)),
    Disturbance(system_disk_renamed, _erases_target),
    Disturbance(disks_swap_during_question, lambda command: "/dev/" in command.line),
    Disturbance(disks_swap_after_failure, lambda command: "/dev/" in command.line),
    Disturbance(disk_is_full),
    Disturbance(disk_fills, _having(Trait.WRITES_FILES)),
    Disturbance(home_is_unwritable, _having(Trait.WRITES_FILES), also=("replace",)),
)
