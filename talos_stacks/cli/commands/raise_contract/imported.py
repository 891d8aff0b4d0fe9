"""The patches of an import, which a raise derives again instead of rewriting them one by one."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from talos_stacks.cli.commands.raise_contract.files import Edit, File
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.contracts.patch_rewrite import both_forms, form_for
from talos_stacks.machineconfig.layers import is_imported_patch, layer_folders
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.migration.talos.rederive import is_derivable, is_import_folder
from talos_stacks.project.lock import is_linked, read_file


def derivable_files(project: Path, plan: Plan) -> dict[str, str]:
    """Return the template of each imported patch to which nobody has added logic, by its path in the project."""
    topology, sources, files = plan.topology, Sources(project / "patches"), {}
    rendered = {patch for patches in plan.patches.values() for patch in patches}
    folders = dict.fromkeys(folder for node in topology.nodes for folder in layer_folders(topology, node))
    for folder in filter(is_import_folder, folders):
        for source, path in sources.own_files(folder).items():
            name = project_path(source)
            if is_imported_patch(topology, name) and not is_linked(project, name):
                template = form_for(sources.text(path).rstrip() + "\n", topology.versions.contract)
                if is_derivable(topology.name, template, [patch for patch in rendered if patch.source == source]):
                    files[name] = template
    return files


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
