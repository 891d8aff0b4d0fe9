"""The file changes of a raise, and the order that keeps every stack working after each of them."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.contracts.arguments import NETWORK_KIND, required_masks
from talos_stacks.machineconfig.contracts.meaning import Meaning
from talos_stacks.machineconfig.contracts.patch_rewrite import both_forms
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get
from talos_stacks.project.lock import read_file
from talos_stacks.project.managed_files import FileChange, staged


@dataclass(frozen=True)
class File:
    """A path in the project, and its content. None stands for a file that does not exist."""

    name: str
    content: bytes | None = field(repr=False)


@dataclass(frozen=True)
class Edit:
    """The three states of one file."""

    old: File
    shared: File
    """What works with the old and the new contract. For the stack file, which switches between them, it is ``old``."""
    new: File


def write(project: Path, edits: Sequence[Edit]) -> None:
    """Give the patches both forms, switch the stack file, and remove the unused forms. Each step is atomic.

    The stack file must be the first edit. Raises CliError if a file has changed since it was read.
    """
    pairs = [*((edit.old, edit.shared) for edit in edits), *((edit.shared, edit.new) for edit in edits)]
    steps = [step for old, new in pairs for step in _steps(old, new)]
    writes = [FileChange(new.name, old.content, new.content) for old, new in steps if old.name == new.name]
    with staged(project, writes) as prepared:
        if changed := [edit.old.name for edit in edits if read_file(project, edit.old.name) != edit.old.content]:
            raise CliError(f"{', '.join(changed)} changed meanwhile; nothing was written. Run the command again")
        temporaries = (temporary for temporary, _ in prepared)
        for old, new in steps:
            if source := next(temporaries) if old.name == new.name else project / old.name:
                source.replace(project / new.name)
            else:
                (project / old.name).unlink()


def _steps(old: File, new: File) -> Iterator[tuple[File, File]]:
    """Split a change into a rename and a write. A file has a template's content only under a template's name."""
    between = File(new.name, old.content) if new.name.endswith(".j2") else File(old.name, new.content)
    for before, after in ((old, between), (between, new)):
        if before != after and (before.content, after.content) != (None, None):
            yield before, after


def replacing_edits(
    project: Path, old: Mapping[str, str], new: Mapping[str, str], contract: Contract
) -> Iterator[Edit]:
    """Yield the edits from one set of templates to another. A file keeps its line endings."""
    for name in sorted({*old, *new}):
        before = File(name, read_file(project, name))
        template = _with_lost_comments(old.get(name, ""), new[name], "".join(new.values())) if name in new else ""
        ending = "\r\n" if b"\r\n" in (before.content or b"") else "\n"
        forms = (both_forms(old.get(name, ""), template, contract), template)
        shared, after = (File(name, text.replace("\n", ending).encode() or None) for text in forms)
        if after != before:
            yield Edit(before, shared, after)


def _with_lost_comments(old: str, new: str, everything: str) -> str:
    """Put the comment lines that followed no setting to any file below the condition that starts the new text."""
    lines = (line.strip() for line in old.splitlines())
    lost = [line for line in lines if line.startswith("#") and line not in everything]
    condition, _, body = new.partition("\n")
    return "\n".join([condition, *lost, body])


def node_mask_edits(project: Path, raised: Plan, meanings: Mapping[str, Meaning]) -> list[Edit]:
    """Return the creation of a patch that gives all nodes the node CIDR masks, unless the stack works without it.

    Only control planes had the masks, as arguments. ``meanings`` are the old configs.
    """
    topology = raised.topology
    masks = dict(required_masks(topology.network.pod_subnets, meanings[topology.controlplanes[0].name]))
    name = f"patches/all/80-{topology.name}-node-masks.yaml.j2"
    if not masks or (project / name).exists() or not _lacks_masks(raised, masks):
        return []
    lines = [
        f'{{% if cluster.name == "{topology.name}" %}}',
        "# Talos compares the pod subnets with these sizes. Arguments of kube-controller-manager override them.",
        "apiVersion: v1alpha1",
        f"kind: {NETWORK_KIND}",
        *(f"{key}: {mask}" for key, mask in masks.items()),
        "{% endif %}\n",
    ]
    return list(replacing_edits(project, {}, {name: "\n".join(lines)}, topology.versions.contract))


def _lacks_masks(plan: Plan, masks: Mapping[str, int]) -> bool:
    for name, patches in plan.patches.items():
        final = build_shared_config(plan.topology, plan.topology.node(name), patches)
        network = final.documents.get(NETWORK_KIND) if isinstance(final, FinalConfig) else None
        if network and not all(get(network, key) for key in masks):
            return True
    return False
