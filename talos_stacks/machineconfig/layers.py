"""The layers of patches/, in merge order: all, machine type, role, zone, platform, stack, node. Checks the layout."""

import math
import os
import re
import stat
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from itertools import product
from pathlib import Path

from talos_stacks.findings import Finding, Location, nearest
from talos_stacks.machineconfig.built_in import DISABLED, VERSION_GUARD
from talos_stacks.topology import Node, Topology, TopologyError, load, stackfile
from talos_stacks.topology.hints import SCHEMATIC_HINT
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.topology import DEFAULT_IMAGE
lazy from talos_stacks.machineconfig.model import project_path

MANIFESTS = "manifests"
_TOP_FOLDERS = ("all", "controlplane", "worker", "role", "zone", "platform", "stack", "node", MANIFESTS)
_LAYER_PARENTS = (".", "role", "platform", "zone", "stack", "node")
ANY_ROLE_FOLDERS = ("all", "zone", "platform", "stack")
"""The layers that reach a worker, if not today then as soon as there is one."""
_LAYERS = "all/, controlplane/, worker/, role/<role>/, zone/<zone>/, platform/<kind>/, stack/<stack>/ or node/<name>/"
_PATCH_NAME = re.compile(r".+\.(?i:yaml|yml|json|patch)(?:\.j2)?")
_PATCH_NAME_HINT = "end its name with .yaml, or with .yaml.j2 for a Jinja template; if it is no patch, move it away"
_NUMBER = re.compile(r"[0-9]+(?![0-9A-Za-z]|\.[0-9])")
"""The number that orders a patch. Names such as 10gbe.yaml and 10.0.0.11.yaml have none."""
_IGNORED = re.compile(r"\..*|__pycache__.*|.*~|#.*#|(?i:Thumbs\.db|desktop\.ini|.*:Zone\.Identifier)", re.DOTALL)
"""Hidden files, the backups and autosave files of editors, and the files that Windows and WSL leave in folders."""
_MANIFEST_NAME = re.compile(r"[a-z0-9][a-z0-9-]*\.yaml(?:\.j2)?")
_MANIFEST_NAME_HINT = "name it name.yaml or name.yaml.j2"
_EARLIER_IMPORTED_PATCH = re.compile(r"(?:70-.+-without|71-.+-imported)\.yaml\.j2")


def is_imported_patch(topology: Topology, file: str) -> bool:
    """Return whether a patch has the settings of a running cluster, as ``talos-stacks import`` wrote them."""
    if topology.is_taken_over and has_import_name(topology.name, file):
        return True
    return bool(_EARLIER_IMPORTED_PATCH.fullmatch(file.rpartition("/")[2]))


def has_import_name(cluster: str, file: str) -> bool:
    return bool(re.fullmatch(rf"7[0-9]-{re.escape(cluster)}-.*\.yaml\.j2", file.rpartition("/")[2]))


def layer_folders(topology: Topology, node: Node) -> tuple[str, ...]:
    """Return the folders that apply to a node, from general to specific. A later patch wins."""
    zone = (f"zone/{node.zone}",) if node.zone else ()
    stack = (f"stack/{topology.stack}",) if topology.stack else ()
    specific = (f"platform/{topology.platform.kind}", *stack, f"node/{node.name}")
    return ("all", node.machine_type, f"role/{node.role}", *zone, *specific)


def merge_order(source: str) -> tuple[float, str]:
    """Return the sort key of a file in its folder: by number, then those without a number, and ties by name.

    Manifests are sorted by name alone, because they are applied to Kubernetes in a different order.
    """
    number = None if source.startswith(f"{MANIFESTS}/") else _NUMBER.match(source.rpartition("/")[2])
    return int(number[0]) if number else math.inf, source


def patch_files_in(root: Path, folder: str) -> tuple[Path, ...]:
    """Return the patches in one folder. A missing folder has none."""
    paths = (path for path in _entries(root / folder) if _is_valid_name(folder, path.name))
    return tuple(path for path in paths if not _access_error(root, path) and path.is_file())


def disabling_files(root: Path, folder: str) -> tuple[Path, ...]:
    """Return the ``.disabled`` files in one folder."""
    return tuple(path for path in _entries(root / folder) if path.name.endswith(DISABLED))


def check_folder(root: Path, folder: str) -> Iterator[Finding]:
    """Report the entries of a folder that would be silently ignored."""
    kind, hint = (
        ("manifest", _MANIFEST_NAME_HINT) if folder.startswith(f"{MANIFESTS}/") else ("patch", _PATCH_NAME_HINT)
    )
    for path in _entries(root / folder):
        location = _location(root, path)
        if error := _access_error(root, path):
            yield Finding(location, *error)
        elif path.is_dir():
            yield Finding(location, "nested folders are not read", "move its files to the parent folder")
        elif path.suffix != ".md" and not _is_valid_name(folder, path.name.removesuffix(DISABLED)):
            yield Finding(location, f"{path.name} is not a valid {kind} name", _schematic_hint(path) or hint)


def check_root(root: Path) -> Iterator[Finding]:
    """Report folders that are not a layer, and files outside of the layers."""
    for folder in _LAYER_PARENTS:
        for path in _entries(root / folder):
            if error := _access_error(root, path) or _layout_error(path.relative_to(root), is_folder=path.is_dir()):
                yield Finding(_location(root, path), *error)


def check_unwritten_file(source: str) -> Iterator[Finding]:
    """Report what ``check_root`` would, if there were a file at this path below patches/."""
    file = Path(source)
    for path in (*reversed(file.parents[:-1]), file):
        if path.parent.as_posix() not in _LAYER_PARENTS or _IGNORED.fullmatch(path.name):
            return
        if error := _layout_error(path, is_folder=path != file):
            yield Finding(Location(project_path(path.as_posix())), *error)


def _layout_error(source: Path, *, is_folder: bool) -> tuple[str, str] | None:
    """Return the message and hint for a misplaced entry of a folder that holds layers, or None."""
    if not is_folder:
        if source.suffix == ".md" or source == Path(VERSION_GUARD):
            return None
        return "this file applies to no node", _schematic_hint(source) or f"move it to {_LAYERS}"
    known = {".": _TOP_FOLDERS, "platform": tuple(PLATFORMS)}.get(source.parent.as_posix())
    if known is None or source.name in known:
        return None
    return f"unknown folder {source.name}", _rename_hint(source.name, known)


def check_source(source: str) -> tuple[str, str] | None:
    """Return the message and hint for a path below patches/ at which no file would be read, or else None."""
    *folders, name = parts = source.split("/")
    if not all(part and part.isprintable() and not _IGNORED.fullmatch(part) for part in parts):
        return "is not a valid path", "use a path below patches/, such as all/70-sysctls.yaml"
    if folders == [MANIFESTS]:  # for include()
        return None
    if folders and folders[0] not in _TOP_FOLDERS:
        return f"has the unknown folder {folders[0]}", _rename_hint(folders[0], _TOP_FOLDERS)
    if not folders or len(folders) != (1 if folders[0] in ("all", "controlplane", "worker") else 2):
        return "applies to no node", f"start it with {_LAYERS}"
    if folders[0] == "platform" and folders[1] not in PLATFORMS:
        return f"has the unknown folder {folders[1]}", _rename_hint(folders[1], PLATFORMS)
    if _is_valid_name("/".join(folders), name.removesuffix(DISABLED)):
        return None
    if folders[0] == MANIFESTS:
        return "is not a valid manifest name", _MANIFEST_NAME_HINT
    return "is not a valid patch name", "end it with .yaml, or with .yaml.j2 for a Jinja template"


def find_orphaned_sources(topology: Topology, sources: Iterable[str], project: Path) -> Iterator[Finding]:
    """Report the patches of a program that are for a role, zone, node or stack that does not exist."""
    known = _folder_names([topology])
    if topology.stack in (stacks := stackfile.names(project)):  # Otherwise, other stacks may have no file either.
        known["stack"] = set(stacks)
    for source in sources:
        folder, name, *_ = source.split("/")
        if folder in known and name not in known[folder]:
            hint = f"{_rename_hint(name, known[folder])}, or remove it" if known[folder] else "remove it"
            yield Finding(Location(project_path(source)), f"applies to no node: there is no {folder} {name}", hint)


def _schematic_hint(path: Path) -> str:
    return SCHEMATIC_HINT if "schematic" in path.name.lower() else ""


def check_folder_names(root: Path, topologies: Collection[Topology]) -> Iterator[Finding]:
    """Report folders for a role, zone or node that none of the clusters has, as after a rename or a typo."""
    for folder, known in _folder_names(topologies).items():
        yield from _unknown_folders(root, folder, known, f"no stack has a {folder} called")


def _folder_names(topologies: Collection[Topology]) -> dict[str, set[str]]:
    roles = {role.name for topology in topologies for role in topology.known_roles}
    zones = {name for topology in topologies for name in topology.zones}
    pending = [node for topology in topologies if topology.migration for node in topology.migration.later]
    nodes = {node.name for topology in topologies for node in (*topology.nodes, *topology.retiring)}
    nodes.update(node.name for node in pending)
    return {"role": roles, "zone": zones, "node": nodes}


def check_stack_folders(root: Path, stacks: Collection[str]) -> Iterator[Finding]:
    """Report folders for a stack that is not one of ``stacks``, as after a rename or a typo."""
    return _unknown_folders(root, "stack", stacks, "no stack with a cluster is called")


def _unknown_folders(root: Path, folder: str, known: Collection[str], problem: str) -> Iterator[Finding]:
    for path in _entries(root / folder):
        if not _access_error(root, path) and path.is_dir() and path.name not in known:
            hint = f"{_rename_hint(path.name, known)}, or remove it" if known else "remove it"
            yield Finding(_location(root, path), f"{problem} {path.name}", hint)


def check_copied_nodes(root: Path, topology: Topology, others: Iterable[Topology]) -> Iterator[Finding]:
    """Report nodes that look like renamed copies of another cluster's nodes, but lack their patches.

    Ordinary nodes look the same in every cluster, so the only evidence is a custom image that a single node uses.
    """
    for other in others:
        for node, original in product(_nodes_with_unique_image(topology), _nodes_with_unique_image(other)):
            ours, theirs = f"node/{node.name}", f"node/{original.name}"
            same_image = node.image == original.image and topology.image_of(node) == other.image_of(original)
            if same_image and patch_files_in(root, theirs) and not (root / ours).exists():
                message = f"does not apply to {node.name} of {topology.name}, which has the same image {node.image}"
                hint = f"copy it to {project_path(ours)}, or put only a .gitkeep there if that node needs none of it"
                yield Finding(Location(project_path(theirs)), message, hint)


def _nodes_with_unique_image(topology: Topology) -> list[Node]:
    count = Counter(node.image for node in topology.nodes)
    return [node for node in topology.nodes if node.image != DEFAULT_IMAGE and count[node.image] == 1]


def _is_valid_name(folder: str, name: str) -> bool:
    pattern = _MANIFEST_NAME if folder.startswith(f"{MANIFESTS}/") else _PATCH_NAME
    return name.isprintable() and pattern.fullmatch(name) is not None


def _location(root: Path, path: Path) -> Location:
    return Location(project_path(path.relative_to(root).as_posix()))


def _rename_hint(name: str, known: Iterable[str]) -> str:
    names = sorted(known)
    suggestion = nearest(name, names)
    return f"rename it to {suggestion}" if suggestion else f"use one of {', '.join(names[:8])}"


def _entries(folder: Path) -> list[Path]:
    try:
        return sorted(path for path in folder.iterdir() if not _IGNORED.fullmatch(path.name))
    except OSError:  # missing, or reported by the check of its parent folder
        return []


def _access_error(root: Path, path: Path) -> tuple[str, str] | None:
    """Return the message and hint for a path that cannot be read or listed, or None."""
    try:
        mode = path.stat().st_mode
    except FileNotFoundError:
        return "is a broken symlink", "fix or remove the symlink"
    except OSError as error:
        return f"cannot be read: {error.strerror}", "make it readable or remove it"
    project, target = root.resolve().parent, path.resolve()
    if not target.is_relative_to(project) or any(part.startswith(".") for part in target.relative_to(project).parts):
        return "is a symlink to a path outside the project", "replace it with the file itself"
    if not stat.S_ISREG(mode) and not stat.S_ISDIR(mode):
        return "is neither a file nor a folder", "remove it"
    if not os.access(path, os.R_OK | (os.X_OK if stat.S_ISDIR(mode) else 0)):
        return "cannot be read: Permission denied", "make it readable or remove it"
    return None


def find_orphaned_patches(topology: Topology, project: Path) -> tuple[Finding, ...]:
    """Return the orphaned folders while checking a single stack."""
    stacks = stackfile.names(project)
    # A program whose stack has no file may have other stacks without one, so none of their folders is an orphan.
    of_stacks = check_stack_folders(project / "patches", stacks) if topology.stack in stacks else ()
    return (*of_stacks, *_find_unused_by_nodes(topology, project))


def _find_unused_by_nodes(topology: Topology, project: Path) -> tuple[Finding, ...]:
    """Return the orphaned folders of roles, zones and nodes, or nothing if another stack file is unreadable.

    All stacks of a project share the patches. The other stacks are read only if this one leaves a folder unused.
    """
    patches = project / "patches"
    if not any(check_folder_names(patches, [topology])):
        return ()
    try:
        others = load_topologies(project)
    except stackfile.StackFileError, TopologyError:
        return ()
    return (*check_folder_names(patches, [topology, *others]), *check_copied_nodes(patches, topology, others))


def load_topologies(project: Path) -> list[Topology]:
    """Load the clusters of all stack files in a project. Raises StackFileError or TopologyError."""
    clusters = (cluster for name in stackfile.names(project) for cluster in stackfile.read_clusters(name, project))
    return [load(cluster.values) for cluster in clusters]
