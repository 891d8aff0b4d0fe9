"""Write the patch files that give each node of a stack a certain machine config, widest level first."""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.machineconfig import NodeFacts, Patch, PlanError
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.generation import generate_args
from talos_stacks.machineconfig.paths import Documents
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machinery import Bundle, generate_configuration
from talos_stacks.migration.talos.bindings import Bindings
from talos_stacks.migration.talos.derive_patches import DISKS, Difference, difference
from talos_stacks.migration.talos.levels import ALL, levels_of, patches_at, with_ignored_settings
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.settings import PatchSetting
from talos_stacks.migration.talos.topics import split_by_topic
from talos_stacks.migration.talos.writing import PatchWriter, SecretCollector
from talos_stacks.topology import Topology


@dataclass
class PatchFiles:
    """The patches for the configs of ``machines``, in the scratch project ``project``."""

    machines: Sequence[Machine]
    project: Path
    bundle: Bundle = field(repr=False)
    secrets: SecretCollector
    counts: Callable[[Patch], bool] = lambda _: True
    """Selects the other patches whose effect the configs include."""
    texts: dict[str, str] = field(default_factory=dict, init=False)
    """The written files, by their path in the project."""
    settings: list[PatchSetting] = field(default_factory=list, init=False)
    """What those files contain."""

    def write(self, topology: Topology, *, unknown_disks: Collection[str] = (), taken: Collection[str] = ()) -> None:
        """Write the files, under other paths than ``taken``. The nodes in ``unknown_disks`` get no install disk."""
        names = [machine.name for machine in self.machines]
        for groups in levels_of(self.machines):
            remaining = self._differences(topology, unknown_disks, for_all=ALL in groups)
            for level, members in groups.items():
                change, writer = patches_at(level, members, remaining), PatchWriter(topology.name, self.secrets)
                (self.project / "patches" / level).mkdir(parents=True, exist_ok=True)
                for name, settings in sorted(split_by_topic(change, members[0].patches, topology.name, names).items()):
                    file = f"patches/{level}/{name}"
                    while file in taken or file in self.texts:
                        file = f"{file.removesuffix('.yaml.j2')}-more.yaml.j2"
                    self.texts[file] = writer.text(settings)
                    (self.project / file).write_text(self.texts[file], encoding="utf-8")
                    self.settings += [placed.setting for placed in settings]

    def render(self, topology: Topology) -> Iterator[tuple[NodeFacts, Documents, Documents]]:
        """Yield each node with its generated config and the wanted one. Raises PlanError if rendering fails."""
        plan, errors = unchecked_plan(topology, self.project / "patches")
        if errors:
            raise PlanError(errors, plan)
        for machine in self.machines:
            node = topology.node(machine.name)
            counted = (patch for patch in plan.patches[node.name] if patch.file in self.texts or self.counts(patch))
            patches = [resolve_patch_secrets(patch, self.secrets.values) for patch in counted]
            text = generate_configuration(generate_args(topology, node, patches, self.bundle, lenient=True))
            ours, theirs = normalize_configs([text, machine.configuration.text], str(topology.talos_of(node)))
            yield NodeFacts(topology, node), ours, theirs

    def _differences(
        self, topology: Topology, unknown_disks: Collection[str], *, for_all: bool
    ) -> dict[str, Difference]:
        """Return the patches that each node still needs, by node name."""
        rendered = list(self.render(topology))
        changes = {
            facts.node.name: difference(ours, theirs, DISKS if facts.node.name in unknown_disks else ())
            for facts, ours, theirs in rendered
        }
        workers = [changes[machine.name] for machine in self.machines if for_all and not machine.is_control_plane]
        for facts, _, theirs in rendered:
            change = changes[facts.node.name]
            change = with_ignored_settings(change, theirs, workers) if facts.node.is_controlplane else change
            changes[facts.node.name] = replace(change, added=Bindings(facts, self.secrets.known).apply(change.added))
        return changes
