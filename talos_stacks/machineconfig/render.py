"""Render the patches of each node, in the order in which Talos merges them."""

import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache, partial
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import Finding, Location, merge_by_node, secret_placeholder
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.layers import MANIFESTS, has_import_name, layer_folders
from talos_stacks.machineconfig.model import Patch, project_path
from talos_stacks.machineconfig.placeholder import as_source, placeholder, read_placeholder
from talos_stacks.machineconfig.sources import Sources, TotalSize
from talos_stacks.machineconfig.templates.context import context
from talos_stacks.machineconfig.templates.deprecated import Format1Facts, deprecation_warnings, record_use
from talos_stacks.machineconfig.templates.environment import TemplateRenderError, read_variable, render
from talos_stacks.machineconfig.templates.limits import MAX_OUTPUT_LENGTH, TemplateRejectedError, output_too_large
from talos_stacks.machineconfig.templates.reuse import Variants
from talos_stacks.topology import Node, Topology

_SECRET_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]*")
"""A config key that needs no quotes in a shell or in the stack file."""


def render_nodes(
    topology: Topology, sources: Sources, cilium: CiliumSettings | None = None, only: Collection[str] = ()
) -> tuple[dict[str, tuple[Patch, ...]], tuple[Finding, ...], tuple[Finding, ...]]:
    """Return the patches of each node that renders, by node name, then the errors and the warnings.

    An error that affects several nodes is reported once. ``only`` selects some nodes by name. Raises TotalSizeError.
    """
    patches: dict[str, tuple[Patch, ...]] = {}
    findings: list[Finding] = []
    warnings: list[Finding] = []
    total = TotalSize("the rendered patches of all nodes", limits.STACK_PATCH_BYTES)
    counted: set[str] = set()
    variants: defaultdict[str, Variants[Patch]] = defaultdict(Variants)
    for node in map(topology.node, only) if only else topology.nodes:
        rendered = render_node(topology, node, sources, cilium, variants)
        total.add({patch.source: len(patch.text) for patch in rendered.patches if patch.text not in counted})
        counted.update(patch.text for patch in rendered.patches)
        findings += rendered.findings
        warnings += rendered.warnings
        if not rendered.template_errors:
            patches[node.name] = rendered.patches
    return patches, merge_by_node(findings), tuple(dict.fromkeys(warnings))


@dataclass(frozen=True)
class RenderedNode:
    """The patches of one node, and the errors from rendering them."""

    patches: tuple[Patch, ...]
    layout_errors: tuple[Finding, ...]
    template_errors: tuple[Finding, ...]
    warnings: tuple[Finding, ...]
    """Deprecated variables, also in the files that rendered to nothing."""

    @property
    def findings(self) -> tuple[Finding, ...]:
        return (*self.layout_errors, *self.template_errors)


def render_node(
    topology: Topology,
    node: Node,
    sources: Sources,
    cilium: CiliumSettings | None = None,
    variants: defaultdict[str, Variants[Patch]] | None = None,
) -> RenderedNode:
    """Render the patches of a node, from the most general layer to the most specific, with placeholders for secrets.

    A file that renders to nothing or only to comments is left out, because Talos rejects an empty patch.
    ``variants`` has the patches of the topology's earlier nodes, by source. Raises TotalSizeError.
    """
    variants = defaultdict(Variants) if variants is None else variants
    layout_errors: list[Finding] = list(sources.findings)
    template_errors: list[Finding] = []
    patches: list[Patch] = []
    total = TotalSize(f"the rendered patches of {node.name}")
    built_in = own = _NodeVariables(context(topology, node, cilium))
    if sources.is_format_1:
        own = _NodeVariables({**built_in.values, "facts": Format1Facts(topology, node, cilium=cilium)})
    for folder in layer_folders(topology, node):
        layout_errors.extend(sources.findings_in(folder))
        for path, source in sources.files(folder):
            variables = built_in if own is built_in or sources.is_built_in(path) else own
            try:
                sources.raise_known_error(path)
                file = TemplateFile(sources, path, source, topology.name)
                patches.append(variants[source].result(variables.read, partial(file.patch, variables.values)))
                total.add({source: len(patches[-1].text)})
            except TemplateRenderError as error:
                sources.remember_error(path, error)
                location = Location(project_path(source), error.line, nodes=(node.name,))
                template_errors.append(Finding(location, error.message, error.hint))
    non_empty = tuple(patch for patch in patches if has_content(patch.text))
    warnings = tuple(warning for patch in patches for warning in patch.deprecations)
    return RenderedNode(non_empty, tuple(layout_errors), tuple(template_errors), warnings)


class _NodeVariables:
    """The variables of one node. ``read`` computes each value once for all templates."""

    def __init__(self, values: dict[str, object]) -> None:
        self.values = values
        self.read = cache(partial(read_variable, values))


class TemplateFile:
    """One rendering of one file. Records the secrets that the file uses."""

    def __init__(self, sources: Sources, path: Path, source: str, cluster: str = "") -> None:
        self._sources, self._path, self._source = sources, path, source
        self._cluster = cluster
        self._secrets: set[str] = set()

    @property
    def functions(self) -> dict[str, object]:
        return {"secret": self.secret, "include": self.include}

    def patch(self, variables: dict[str, object]) -> Patch:
        """Return the file as a patch, rendered if it is a template. Raises TemplateRenderError."""
        text = self._sources.text(self._path)
        lines: tuple[int, ...] = ()
        deprecations: tuple[Finding, ...] = ()
        if self._source.endswith(".j2"):
            with record_use() as used:
                rendered, lines = render(text, self._source, {**variables, **self.functions})
            deprecations = deprecation_warnings(used, project_path(self._source), text) if used else ()
            text = rendered
        # Talos treats a single word without a trailing newline as a file name.
        text = text if text.endswith("\n") else f"{text}\n"
        is_built_in = self._sources.is_built_in(self._path)
        return Patch(self._source, text, frozenset(self._secrets), lines, deprecations, is_built_in)

    def include(
        self, name: str, *, secrets: Sequence[object] = (), exact: bool = False, as_values: bool = False
    ) -> str:
        """Return a file's text, with each of ``secrets`` in place of its marker, such as ``<secret password>``.

        The import of release 0.11.0 stored the YAML source of a secret. Later ones store its value, and say so.
        """
        text = self._sources.included(name, exact=bool(exact))
        is_imported = has_import_name(self._cluster, self._source) or name.startswith(f"{MANIFESTS}/{self._cluster}-")
        may_be_source = is_imported and not as_values
        for secret in dict.fromkeys(secrets):
            if not isinstance(secret, str) or not (found := read_placeholder(secret)):
                raise TemplateRejectedError(
                    "has a value in secrets that is no secret", 'write secrets=[secret("name")]'
                )
            text = text.replace(secret_placeholder(found[0]), as_source(secret) if may_be_source else secret)
            if len(text) > MAX_OUTPUT_LENGTH:
                raise output_too_large()
        return text

    def secret(self, name: str) -> str:
        if not isinstance(name, str) or not name:
            raise TemplateRejectedError("calls secret() without a name", 'write secret("name")')
        if not _SECRET_NAME.fullmatch(name):
            hint = "use letters, digits, - and _, and start with a letter"
            raise TemplateRejectedError(f"uses the secret {name!r}, which is not a valid config key", hint)
        self._secrets.add(name)
        return placeholder(name)


@lru_cache(maxsize=128)  # most patches are the same for most nodes
def has_content(text: str) -> bool:
    return any(
        line.strip() and not line.lstrip().startswith("#") and not _is_separator(line) for line in text.splitlines()
    )


def _is_separator(line: str) -> bool:
    return line.rstrip() in ("---", "...")
