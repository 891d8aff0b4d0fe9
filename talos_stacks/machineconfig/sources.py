"""The patch files of a project: its own, plus the built-in patches that it neither overrides nor disables."""

import os
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cache, cached_property
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import NOTHING, Finding, FindingsError, Location, nearest
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.built_in import (
    DISABLED,
    built_in_patches,
    check_release,
    patch_id,
    uses_built_in_patches,
)
from talos_stacks.machineconfig.charts import chart_path
from talos_stacks.machineconfig.layers import (
    MANIFESTS,
    check_folder,
    check_root,
    disabling_files,
    layer_folders,
    merge_order,
    patch_files_in,
)
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.templates.environment import TemplateRenderError
from talos_stacks.machineconfig.templates.limits import MAX_OUTPUT_LENGTH, MAX_TEMPLATE_LENGTH, TemplateRejectedError
from talos_stacks.project import LOCK_FILE
from talos_stacks.project.lock import ProjectLock, read_lock
from talos_stacks.topology import Topology
lazy from talos_stacks.project.write_files import copy_tree

type ProgramPatches = Mapping[str, str]
"""The text of each patch that a program passes in place of a file, by its path below patches/."""
NO_PATCHES: ProgramPatches = frozendict()
_MAX_TEMPLATE_BYTES = 4 * MAX_TEMPLATE_LENGTH  # in UTF-8
_READS_ANY_KEY = re.compile(
    r"\b(?:for|set|with)\b[^%]*\.data\b(?!\s*[.\[])|\.data\s*\||\.data\[\s*[^'\"\s]|\.data\.(?:items|keys|values)\b"
)
"""Template code that reads a ``data`` mapping without naming a key."""
_LISTED_FILES = 3
_SIZE_HINT = "remove files or make them smaller, and install large manifests after the cluster is up"


class Sources:
    """The patch files of a project. Each is listed and read once, however many nodes are rendered.

    A ``source`` is a path below patches/, whether the patch is in the project, built in or passed by the program.
    """

    findings_in: Callable[[str], tuple[Finding, ...]]
    """Return the errors in the layout of one folder."""
    files: Callable[[str], tuple[tuple[Path, str], ...]]
    """Return the path and source of each patch that applies in one folder, in merge order."""
    own_files: Callable[[str], dict[str, Path]]
    """Return the project's own patches in one folder, by source."""
    disabled_in: Callable[[str], Mapping[str, str]]
    """Return the sources of the ``.disabled`` files in one folder, by the id of the patch that they disable."""
    text: Callable[[Path], str]
    """Return the text of a file. Raises TemplateRenderError."""
    included: Callable[..., str]
    """Return a file for ``include()``, without rendering it. Raises TemplateRejectedError and TemplateRenderError."""

    def __init__(
        self,
        root: Path,
        given: ProgramPatches = NO_PATCHES,
        *,
        lock: ProjectLock | None = None,
        disabled: Collection[str] = (),
    ) -> None:
        """Use the patches in ``root``, which need not exist.

        Args:
            root: The project's patches/ folder.
            given: The program's patches, which count as files in ``root``. Those in the state of the last update may
                have moved to files since, so a file wins.
            lock: Replaces the project's lock file.
            disabled: The sources of ``.disabled`` files to assume in addition to those in ``root``.
        """
        self.root = root
        self._lock_errors: tuple[Finding, ...] = ()
        try:
            self._lock = lock or read_lock(root.parent)
        except FindingsError as error:
            self._lock, self._lock_errors = ProjectLock(), error.findings
        self.inherits = uses_built_in_patches(root, self._lock)
        """Whether the built-in patches apply."""
        self._built_in = built_in_patches() if self.inherits else {}
        self._obsolete = frozenset(self._lock.obsolete_patches if self._lock else ())
        self._given = {root / source: text for source, text in given.items() if not find_file(root, source)}
        self._assumed_disabled = (*disabled, *(self._source(path) for path in self._given if path.suffix == DISABLED))
        self._template_errors: dict[Path, TemplateRenderError] = {}
        self.findings_in = cache(lambda folder: (*check_folder(root, folder), *self._check_disabled(folder)))
        self.own_files = cache(self._own_files)
        self.files = cache(self._merged_files)
        self.disabled_in = cache(self._disabled)
        self.text = cache(self._text)
        self.included = cache(self._include)

    @cached_property
    def findings(self) -> tuple[Finding, ...]:
        return (*self._lock_errors, *check_root(self.root))

    @cached_property
    def is_format_1(self) -> bool:
        """Whether the project's network patch tells a single port from a bond by ``not facts.link``, as it once did."""
        path = self.own_files("all").get("all/20-network.yaml.j2")
        try:
            return path is not None and "facts.interface and not facts.link" in self.text(path)
        except TemplateRenderError:  # reported when the file is rendered
            return False

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """Warnings about patches from another release."""
        return tuple(check_release(self.root, self._lock, inherits=self.inherits))

    def template_texts(self) -> list[str]:
        """Return the text of all templates that can be read."""
        files = (*sorted(self.root.rglob("*.j2")), *(path for path in self._built_in.values() if path.suffix == ".j2"))
        given = (text for path, text in self._given.items() if path.suffix == ".j2")
        return [*map(_read_or_skip, files), *given]

    def size(self, path: Path) -> int:
        """Return the size of a patch in bytes, without reading its file."""
        return len(self._given[path].encode(errors="replace")) if path in self._given else path.stat().st_size

    @property
    def manifest_folders(self) -> list[str]:
        built_in = (path.parent for source, path in self._built_in.items() if source.startswith(f"{MANIFESTS}/"))
        given = (path.parent for path in self._given if path.parent.parent == self.root / MANIFESTS)
        return sorted({path.name for path in (*(self.root / MANIFESTS).glob("*/"), *built_in, *given)})

    def is_built_in(self, path: Path) -> bool:
        return path in self._built_in_paths

    def is_replaced(self, source: str) -> bool:
        folder = _folder_of(source)
        return patch_id(source) in (*map(patch_id, self.own_files(folder)), *self.disabled_in(folder))

    def is_renamed_patch(self, marker: str) -> bool:
        """Return whether a ``.disabled`` file is the project's only copy of the patch that it disables."""
        if self.inherits or patch_id(marker) in map(patch_id, self.own_files(_folder_of(marker))):
            return False
        path = self.root / marker
        return path.is_file() and path.stat().st_size > 0

    def copy_to(self, root: Path) -> None:
        """Copy the project's patches to a scratch project's ``root``, where the same built-in patches then apply."""
        if self.root.is_dir():
            copy_tree(self.root, root)
        lock = ProjectLock(uses_built_in_patches=self.inherits, obsolete_patches=sorted(self._obsolete))
        (root.parent / LOCK_FILE).write_text(lock.text(), encoding="utf-8")

    def remember_error(self, path: Path, error: TemplateRenderError) -> None:
        if error.always:
            self._template_errors[path] = error

    def raise_known_error(self, path: Path) -> None:
        if self._template_errors and path in self._template_errors:
            raise self._template_errors[path]

    @cached_property
    def _built_in_paths(self) -> frozenset[Path]:
        return frozenset(self._built_in.values())

    def _source(self, path: Path) -> str:
        return path.relative_to(self.root).as_posix()

    def _text(self, path: Path) -> str:
        if path not in self._given:
            return _read(path)
        _require_size(self.size(path))
        return self._given[path]

    def _own_files(self, folder: str) -> dict[str, Path]:
        given = (path for path in self._given if path.parent == self.root / folder and path.suffix != DISABLED)
        sources = {self._source(path): path for path in (*patch_files_in(self.root, folder), *given)}
        return {source: path for source, path in sources.items() if source not in self._obsolete}

    def _merged_files(self, folder: str) -> tuple[tuple[Path, str], ...]:
        built_in = ((source, path) for source, path in self._built_in.items() if _folder_of(source) == folder)
        inherited = {source: path for source, path in built_in if not self.is_replaced(source)}
        disabled = self.disabled_in(folder)
        merged = sorted((self.own_files(folder) | inherited).items(), key=lambda file: merge_order(file[0]))
        return tuple((path, source) for source, path in merged if patch_id(source) not in disabled)

    def _disabled(self, folder: str) -> Mapping[str, str]:
        sources = (*map(self._source, disabling_files(self.root, folder)), *self._assumed_disabled)
        return {patch_id(source): source for source in sources if _folder_of(source) == folder}

    def _check_disabled(self, folder: str) -> Iterator[Finding]:
        if not (disabled := self.disabled_in(folder)):
            return
        built_in = {patch_id(source): source for source in built_in_patches()}
        own = {patch_id(source): source for source in self.own_files(folder)} if self.inherits else {}
        for name, source in disabled.items():
            location = Location(project_path(source))
            if name not in built_in:
                suggestion = nearest(name, built_in, cutoff=0.8)
                hint = f'did you mean "{built_in[suggestion]}.disabled"?' if suggestion else "remove this file"
                yield Finding(location, "there is no built-in patch with this path", hint)
            elif name in own:
                message = f"disables the built-in patch that {project_path(own[name])} overrides"
                yield Finding(location, message, "remove one of the two files")

    def _include(self, name: str, *, exact: bool = False) -> str:
        root = self.root.resolve()
        if Path(name).is_absolute():
            raise TemplateRejectedError(
                f"includes a file by an absolute path: {name}", "use a path relative to patches/"
            )
        try:
            path = (root / name).resolve()
        except OSError, ValueError:  # an invalid file name
            raise TemplateRejectedError(f"includes a file that cannot be found: {name}", "correct the name") from None
        if not path.is_relative_to(root):
            raise TemplateRejectedError(
                f"includes a file outside patches/: {name}", "move the file to patches/manifests/"
            )
        source = path.relative_to(root).as_posix()
        if self.root / source in self._given:
            text = self.text(self.root / source)
            return text if exact else text.rstrip("\n")
        if source in self._built_in and (source in self._obsolete or not path.exists()):
            path = self._built_in[source]
        if not path.is_file():
            siblings = _siblings(root, path)
            hint = f"that folder has {', '.join(siblings)}" if siblings else "use a path relative to patches/"
            raise TemplateRejectedError(f"includes a file that does not exist: {name}", hint)
        return _read(path, exact=True) if exact else _read(path).rstrip("\n")


def find_file(root: Path, source: str) -> str | None:
    """Return the source of the project's file for the same patch as ``source``, as a template, disabled or plain."""
    plain = patch_id(source)
    names = (plain, f"{plain}.j2", f"{plain}{DISABLED}", f"{plain}.j2{DISABLED}")
    return next((name for name in names if os.path.lexists(root / name)), None)


def _require_size(size: int) -> None:
    if size > MAX_OUTPUT_LENGTH:
        raise TemplateRenderError(None, f"is larger than {MAX_OUTPUT_LENGTH} bytes", "make it smaller", always=True)


def _folder_of(source: str) -> str:
    return source.rpartition("/")[0]


def _read(path: Path, *, exact: bool = False) -> str:
    try:
        _require_size(path.stat().st_size)
        return path.read_bytes().decode() if exact else path.read_text(encoding="utf-8-sig")
    except UnicodeDecodeError:
        raise TemplateRenderError(None, "is not UTF-8 text", "save it as UTF-8") from None
    except OSError as error:
        raise TemplateRenderError(None, f"cannot be read: {error.strerror}", "make it readable") from None


def _siblings(root: Path, missing: Path) -> list[str]:
    folder = root if missing == root else missing.parent
    return sorted(path.relative_to(root).as_posix() for path in folder.glob("*") if path.is_file())[:5]


def find_unused_data(topology: Topology, sources: Sources) -> Iterator[Finding]:
    """Report each ``data`` key that appears in no template, once for all nodes that have it."""
    paths: dict[tuple[str, str], KeyPath] = {}
    for variable, path, data in _data_mappings(topology):
        for key in data:
            paths.setdefault((variable, key), (*path, "data", key))
    text = "\n".join([*sources.template_texts(), str(topology.manifests)]) if paths else ""
    if _READS_ANY_KEY.search(text):
        return
    words = set(re.findall(r"[\w-]+", text))
    for (variable, key), path in paths.items():
        if key not in words and (key.replace("-", "_").isidentifier() or key not in text):
            hint = f"correct the name, use it in a template as {variable}.data.{key}, or remove it"
            yield Finding.at(path, NOTHING, "has no effect: no template reads it", hint)


def _data_mappings(topology: Topology) -> Iterator[tuple[str, KeyPath, Mapping[str, object]]]:
    """Yield each ``data`` mapping with its owner's template variable and path in the stack file."""
    yield "cluster", (), topology.data
    for name, zone in topology.zones.items():
        yield f"cluster.zones.{name}", ("zones", name), zone.data
    yield from (("node", topology.place_of(node), node.data) for node in topology.nodes if node.data)


def _read_or_skip(path: Path) -> str:
    try:
        return limits.read_text(path, _MAX_TEMPLATE_BYTES, errors="replace")
    except OSError:  # reported when the file is rendered
        return ""


class TotalSizeError(FindingsError):
    """Files are too large together. Nothing more may be read, so this is the only finding."""


class TotalSize:
    """The running total of the files that ``subject`` names."""

    def __init__(self, subject: str, limit: int = limits.NODE_PATCH_BYTES) -> None:
        self._subject = subject
        self._limit = limit
        self._added: list[Mapping[str, int]] = []
        self._total = 0

    def add(self, sizes: Mapping[str, int]) -> None:
        """Count files, by their path below patches/. Raises TotalSizeError."""
        self._added.append(sizes)
        self._total += sum(sizes.values())
        if self._total <= self._limit:
            return
        by_source: Counter[str] = Counter()
        for added in self._added:
            by_source.update(added)
        largest = by_source.most_common(_LISTED_FILES)
        files = ", ".join(f"{project_path(source)} ({size / 2**20:.1f} MiB)" for source, size in largest)
        message = (
            f"{self._subject} reach {self._total / 2**20:.1f} MiB in total, over the limit of {self._limit >> 20} MiB;"
            f" the largest files: {files}"
        )
        raise TotalSizeError([Finding(Location(project_path(largest[0][0])), message, _SIZE_HINT)])


def require_file_sizes(topology: Topology, sources: Sources) -> None:
    """Raise TotalSizeError if the files of a node, or those of all nodes, are too large. This reads none of them."""
    in_folder = cache(lambda folder: _sizes(sources, sources.files(folder)))
    charts = {chart_path(topology, name) for name in topology.manifests.charts}
    renderings = sources.own_files(f"{MANIFESTS}/{topology.name}")
    manifests = _sizes(sources, ((path, source) for source, path in renderings.items() if source in charts))
    for name in topology.manifests.folders:
        manifests |= in_folder(f"{MANIFESTS}/{name}")
    of_stack = dict(manifests)
    for node in topology.nodes:
        of_node = dict(manifests) if node.is_controlplane else {}
        for folder in layer_folders(topology, node):
            of_node |= in_folder(folder)
        TotalSize(f"the patches and manifests of {node.name}").add(of_node)
        of_stack |= of_node
    TotalSize("the patches and manifests of all nodes", limits.STACK_PATCH_BYTES).add(of_stack)


def _sizes(sources: Sources, files: Iterable[tuple[Path, str]]) -> dict[str, int]:
    """A file that is too large by itself is never read, and gets its own error."""
    sizes = {source: sources.size(path) for path, source in files}
    return {source: size for source, size in sizes.items() if size <= MAX_OUTPUT_LENGTH}
