"""Decide what a raise does with each patch file. The other stacks share patches/, and must not notice the raise."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import FindingsError, join_names
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.contracts.defaults import part_of
from talos_stacks.machineconfig.contracts.file_edits import Edit, File
from talos_stacks.machineconfig.contracts.meaning import Meaning
from talos_stacks.machineconfig.contracts.patch_rewrite import (
    ManualStep,
    Rewrite,
    RewriteOptions,
    as_plain,
    as_template,
    both_forms,
    form_for,
    rewrite_patch,
    suggest_template,
    without_unused_form,
)
from talos_stacks.machineconfig.layers import ANY_ROLE_FOLDERS, layer_folders
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY
from talos_stacks.machineconfig.model import Patch, project_path
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.compatibility import OLDEST_CONTRACT
from talos_stacks.machinery.releases.versions import Contract, read_contract
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.topics import is_scope_condition
from talos_stacks.project import stack_names
from talos_stacks.project.lock import is_linked
from talos_stacks.topology import Topology, load
from talos_stacks.topology.stackfile import StackFileError

_LOGICAL_LINKS = (*KIND_BY_INTERFACE_KEY.values(), "VLANConfig")


@dataclass(frozen=True)
class OtherStack:
    """A stack with a cluster. One whose file is invalid has no topology, and counts as a user of every patch."""

    name: str
    contract: Contract
    topology: Topology | None = None

    def uses(self, folder: str) -> bool:
        """Return whether a folder of patches/ may apply to one of the stack's nodes."""
        topology = self.topology
        return topology is None or any(folder in layer_folders(topology, node) for node in topology.nodes)

    def is_unaffected(self, old: Path, new: Path) -> bool:
        """Return whether two patches folders give every node the same patches, byte for byte."""
        return self.topology is None or _patch_texts(self.topology, old) == _patch_texts(self.topology, new)


def other_stacks(stack: StackFile) -> Iterator[OtherStack]:
    for name in stack_names(stack.folder):
        contract = OLDEST_CONTRACT
        try:
            if name != stack.name and (other := read(name, stack.folder)).has_cluster:
                contract = read_contract(get(other.config, "cluster", "versions", "contract")) or contract
                yield OtherStack(name, contract, load(other.cluster, stack=name))
        except CliError, FindingsError, StackFileError:
            yield OtherStack(name, contract)


def _patch_texts(topology: Topology, root: Path) -> dict[str, list[str]]:
    plan, _ = unchecked_plan(topology, root)
    return {name: [patch.text for patch in patches] for name, patches in plan.patches.items()}


@dataclass(frozen=True)
class ManualEdit:
    """Something in a patch that is left to the user."""

    location: str
    message: str
    is_required: bool
    replacement: str = field(default="", repr=False)
    """The new form of the whole file, if it is known."""
    part: str = ""
    """The part of the config that can stay in v1alpha1 fields instead."""

    @classmethod
    def of_step(cls, location: str, step: ManualStep) -> ManualEdit:
        """Return the task for a field that cannot be converted."""
        return cls(location, str(step), step.is_required, part=part_of(step.path))


@dataclass
class PatchChanges:
    """The rewritten files, and what is left to the user."""

    edits: list[Edit] = field(default_factory=list)
    tasks: list[ManualEdit] = field(default_factory=list)


@dataclass(frozen=True)
class PatchPlanner:
    """Plans the changes of the patch files that reach a stack's nodes."""

    project: Path
    old_contract: Contract
    rendered: Plan
    """The unchanged patches, rendered for the new contract."""
    meanings: Mapping[str, Meaning]
    """The old configs by node name."""
    others: Sequence[OtherStack]

    def plan(self, common: RewriteOptions, skipped: Collection[str]) -> PatchChanges:
        topology, sources, changes = self.rendered.topology, Sources(self.project / "patches"), PatchChanges()
        nodes_by_folder: dict[str, list[str]] = {}
        for node in topology.nodes:
            for folder in layer_folders(topology, node):
                nodes_by_folder.setdefault(folder, []).append(node.name)
        workers = {node.name for node in topology.workers}
        for folder, nodes in nodes_by_folder.items():
            titles = (title.partition("/") for name in nodes for title in self.meanings[name])
            options = replace(
                common,
                reaches_workers=folder.startswith(ANY_ROLE_FOLDERS) or not workers.isdisjoint(nodes),
                link_kinds={name: kind for kind, _, name in titles if kind in _LOGICAL_LINKS},
            )
            for source, path in sources.own_files(folder).items():
                if project_path(source) not in skipped:
                    self._plan_file(source, sources.text(path), options, changes)
        return changes

    def _plan_file(self, source: str, text: str, options: RewriteOptions, changes: PatchChanges) -> None:
        name, contract = project_path(source), options.contract
        text = text if text.endswith("\n") else f"{text}\n"
        original = text if name.endswith(".j2") else as_template(text)
        # An import writes templates whose only logic is this condition, so that no other stack uses them.
        first_line = (form_for(original, OLDEST_CONTRACT) or form_for(original, contract)).partition("\n")[0]
        is_imported = is_scope_condition(self.rendered.topology.name, first_line)
        users = [other for other in self.others if other.uses(source.rpartition("/")[0]) and not is_imported]
        oldest = min([contract, *(other.contract for other in users)])
        shared = without_unused_form(original, min(oldest, self.old_contract))
        if contract > self.old_contract:
            obstacle = self._obstacle(name, [other.name for other in users if other.contract >= contract])
            form, tasks = self._new_form(source, shared, options, obstacle, is_imported=is_imported)
            changes.tasks += tasks
            shared = shared if form is None else both_forms(shared, form, contract)
        if (new := without_unused_form(shared, oldest)) != original and not self._obstacle(name, []):
            old = File(name, (self.project / name).read_bytes())
            changes.edits.append(Edit(old, _file(old, shared), _file(old, new)))

    def _new_form(
        self, source: str, template: str, options: RewriteOptions, obstacle: str, *, is_imported: bool
    ) -> tuple[str | None, list[ManualEdit]]:
        """Return a file's new form if the command may write one, and what is left to the user."""
        current = form_for(template, options.contract)
        plain = as_plain(current)
        if plain is None or obstacle:
            tasks = self._tasks_of_renderings(source, template, options, obstacle)
            form = suggest_template(template, options) if is_imported and not obstacle else None
            return form, [task for task in tasks if form is None or task.location != project_path(source)]
        try:
            rewrite = rewrite_patch(plain, options)
        except ConfigError:  # an alias refers to another document, and the checks name the fields
            return None, []
        first_line = template[: template.index(current)].count("\n") + 1
        patch = Patch(source, plain, lines=tuple(range(first_line, first_line + plain.count("\n") + 1)))
        return rewrite.template if rewrite.is_changed else None, _manual_tasks(patch, rewrite)

    def _obstacle(self, name: str, newer_stacks: Sequence[str]) -> str:
        """Return why a file cannot be rewritten even without template logic, or an empty string."""
        twin = name.removesuffix(".j2") if name.endswith(".j2") else f"{name}.j2"
        if is_linked(self.project, name):
            return "is a symlink"
        if (self.project / twin).exists():
            return f"has the same name as {twin}"
        return f"is also used by {join_names(newer_stacks)}, whose configs must not change" if newer_stacks else ""

    def _tasks_of_renderings(
        self, source: str, template: str, options: RewriteOptions, obstacle: str
    ) -> list[ManualEdit]:
        """List what a file still renders in the old form, with the new form of the first such rendering."""
        renderings = {
            patch.text: (node, patch)
            for node, patches in reversed([*self.rendered.patches.items()])
            for patch in patches
            if patch.source == source
        }
        found: list[tuple[str, Patch, Rewrite]] = []
        for node, patch in reversed(renderings.values()):
            with suppress(ConfigError):  # the checks report this
                found.append((node, patch, rewrite_patch(patch.text, options)))
        tasks = [*dict.fromkeys(task for _, patch, rewrite in found for task in _manual_tasks(patch, rewrite))]
        if changed := [(node, rewrite) for node, _, rewrite in found if rewrite.is_changed]:
            node, rewrite = max(changed, key=lambda entry: entry[1].is_required)
            suggestion = suggest_template(template, options)
            form = "new form" if suggestion is not None else f"new form, as rendered for {node},"
            text = rewrite.template if suggestion is None else suggestion
            message = f"{obstacle or 'is a template'}; its {form} is{':' if text else ' empty'}"
            tasks.append(ManualEdit(project_path(source), message, rewrite.is_required, text))
        return tasks


def _manual_tasks(patch: Patch, rewrite: Rewrite) -> list[ManualEdit]:
    return [ManualEdit.of_step(f"{patch.file}:{patch.line(line)}", step) for line, step in rewrite.manual]


def _file(old: File, template: str) -> File:
    """Return the file for a template: a plain patch if it has no logic. It keeps its line endings."""
    stem, plain = old.name.removesuffix(".j2"), as_plain(template)
    ending = b"\r\n" if b"\r\n" in (old.content or b"") else b"\n"
    file = File(f"{stem}.j2", template.encode()) if plain is None else File(stem, plain.encode())
    return replace(file, content=file.content.replace(b"\n", ending) if file.content else None)
