"""The commands that run on Proxmox VE with a whole stack."""

from functools import partial

from tests.search.stacks import effects
from tests.search.stacks.commands import Command, Trait
from tests.search.stacks.trial import Trial
from tests.search.vms import edits
from tests.search.vms.clusters import MEMBERS, PAIR, VmCluster

_UP = "up --stack {stack}"
_REPLACE = "replace {target} --stack {stack}"


def _apply(edit: edits.Edit, trial: Trial) -> None:
    edit.apply(trial.cluster, trial.topology)


def _up(edit: edits.Edit) -> Command:
    """The VM oracle compares the VMs with the stack file, so only a node that leaves or joins has another effect."""
    line, has_effect = (_REPLACE, effects.has_joined) if "vmId" in edit.keys else (_UP, effects.has_state)
    return Command(edit.name, line, has_effect, Trait.NONE, PAIR, edit.erases(PAIR), partial(_apply, edit))


def _lose_host(trial: Trial) -> None:
    trial.datacenter.take_down(trial.cluster.host(trial.cluster.target))
    _apply(edits.REBUILD, trial)


def _rebuild(name: str, cluster: VmCluster) -> Command:
    return Command(name, _UP, effects.has_joined, Trait.NONE, cluster, edits.REBUILD.erases(cluster), _lose_host)


def _lose_state(trial: Trial) -> None:
    trial.site.lose_state(trial.stack)


VM_COMMANDS = (
    *map(_up, edits.EDITS),
    _rebuild("rebuild", PAIR),
    _rebuild("rebuild-member", MEMBERS),
    Command("replace", _REPLACE, effects.has_joined, Trait.NONE, PAIR, ((PAIR.target, "system"),)),
    Command(
        "recover",
        "recover --stack {stack} --talosconfig {talosconfig}",
        effects.has_state,
        Trait.NONE,
        PAIR,
        prepare=_lose_state,
    ),
    Command(
        "destroy",
        "destroy --stack {stack}",
        effects.is_destroyed,
        Trait.STOPS_ETCD,
        PAIR,
        tuple((name, "system") for name in PAIR.addresses),
    ),
)
