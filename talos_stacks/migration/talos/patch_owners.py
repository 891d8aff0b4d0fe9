"""Find the node that a patch is for, if the project does not say so."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.settings import PatchSetting
from talos_stacks.migration.talos.source_patches import SourcePatch


def with_own_patches(machines: Sequence[Machine]) -> list[Machine]:
    """Leave a patch without a level only to the node that it is named after, or that alone has most of its values.

    Such patches are ordered by how much of them a node has, because the last one wins a tie.
    """
    unknown = dict.fromkeys(patch for machine in machines for patch in machine.patches if not patch.level)
    if not unknown:
        return list(machines)
    configs = {machine.name: parse_documents(machine.configuration.text) for machine in machines}
    fits: dict[SourcePatch, dict[str, int]] = {patch: {} for patch in unknown}
    for name, config in configs.items():
        wholes = [PatchSetting(title, (), values) for title, values in config.items()]
        for patch in unknown:
            fits[patch][name] = sum(document.score(whole) for document in patch.documents for whole in wholes)
    owners = {patch: _owner(patch, fits[patch], machines) for patch in unknown}

    def patches_of(machine: Machine) -> tuple[SourcePatch, ...]:
        ranked = sorted(machine.patches, key=lambda patch: 0 if patch.level else fits[patch][machine.name])
        kept = (patch for patch in ranked if owners.get(patch) in (None, machine.name))
        return tuple(replace(patch, level="node") if owners.get(patch) else patch for patch in kept)

    return [replace(machine, patches=patches_of(machine)) for machine in machines]


def _owner(patch: SourcePatch, fits: dict[str, int], machines: Sequence[Machine]) -> str | None:
    for machine in machines:
        if patch.stem in (machine.name, str(machine.address)):
            return machine.name
    best = [machine for machine in machines if fits[machine.name] == max(fits.values())]
    peers = [machine for machine in machines if machine.is_control_plane == best[0].is_control_plane]
    return best[0].name if len(best) == 1 and len(peers) > 1 else None
