"""The manifests that a stack file names, as patches: the same for all control planes."""

import json
import re
from collections.abc import Iterator

from talos_stacks.findings import Finding, Place, nearest
from talos_stacks.machineconfig.charts import asking, file_of, stale, without_head
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import Patch, in_patches
from talos_stacks.machineconfig.render import TemplateFile
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.templates.environment import TemplateFaultError
from talos_stacks.topology import Topology

_HEAD = "cluster:\n  inlineManifests:\n    - name: {name}\n      contents: |2\n"
_OF_A_NODE = ("node is not defined", "facts is not defined")
_OF_NO_NODE = (
    "knows no node and no facts: all control planes have the same manifests",
    "take what it needs from cluster",
)
_SEPARATOR = re.compile(r"^---\n", re.MULTILINE)
_SECRET = re.compile(r"^ *\"?kind\"?: \"?Secret\b", re.MULTILINE)
_INDENT = " " * 8


def manifest_patches(topology: Topology, sources: Sources) -> tuple[tuple[Patch, ...], tuple[Finding, ...]]:
    """Return an inline manifest for each chart and each file of a folder, and what is wrong with them."""
    found = (*_charts(topology, sources), *_folders(topology, sources))
    patches = (each for each in found if isinstance(each, Patch))
    return tuple(patches), tuple(each for each in found if isinstance(each, Finding))


def _charts(topology: Topology, sources: Sources) -> Iterator[Patch | Finding]:
    kept = {source: path for path, source in sources.files(f"{MANIFESTS}/{topology.name}")}
    for name, chart in topology.manifests.charts.items():
        source = file_of(topology, name)
        try:
            text = sources.text(kept[source]) if source in kept else None
        except TemplateFaultError as fault:
            yield Finding(Place(in_patches(source), fault.line), fault.message, fault.cure)
            continue
        yield from stale(topology, name, text)
        if text is not None:
            for title, objects, lines in _apart(name, text):
                yield _inline(title, Patch(source, asking(objects, chart.secrets), chart.secrets, lines))


def _apart(name: str, kept: str) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    """Yield the objects of a rendering, and its Secrets as a manifest of their own: a preview shows the rest."""
    found: dict[str, tuple[list[str], list[int]]] = {}
    objects = without_head(kept)
    line = kept.count("\n") - objects.count("\n") + 1
    for each in _SEPARATOR.split(objects):
        texts, lines = found.setdefault(f"{name}-secrets" if _SECRET.search(each) else name, ([], []))
        texts.append(each)
        lines.extend(range(line - bool(lines), line + each.count("\n")))
        line += each.count("\n") + 1
    for title, (texts, lines) in found.items():
        yield title, "---\n".join(texts), (*lines, lines[-1])


def _folders(topology: Topology, sources: Sources) -> Iterator[Patch | Finding]:
    for index, folder in enumerate(topology.manifests.folders):
        place = f"{MANIFESTS}/{folder}"
        yield from sources.findings_in(place)
        if not sources.files(place):
            there = sorted(path.name for path in (sources.root / MANIFESTS).glob("*/"))
            near = nearest(folder, there)
            cure = f"write {near}" if near else f"put YAML into {in_patches(place)}/, or take it out"
            message = f"has no manifests: {in_patches(place)}/ is empty or not there"
            yield Finding.at(("manifests", "folders", index), folder, message, cure)
        for path, source in sources.files(place):
            try:
                patch = TemplateFile(sources, path, source).patch({"cluster": topology})
            except TemplateFaultError as fault:
                said = _OF_NO_NODE if fault.message.startswith(_OF_A_NODE) else (fault.message, fault.cure)
                yield Finding(Place(in_patches(source), fault.line), *said)
            else:
                yield _inline(f"{folder}-{path.name.partition('.')[0]}", patch)


def _inline(name: str, patch: Patch) -> Patch:
    """Put a text into the configuration, and know where each of its lines came from."""
    head, rows = _HEAD.format(name=json.dumps(name)), patch.text.split("\n")
    text = head + "\n".join(f"{_INDENT}{row}" if row else "" for row in rows)
    lines = (*([1] * head.count("\n")), *(patch.line(number) or 1 for number in range(1, len(rows) + 1)))
    return Patch(patch.source, text, patch.secrets, lines)
