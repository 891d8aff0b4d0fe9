"""Check a rendered chart for output that is not reproducible, floating image tags and lost secrets."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from talos_stacks.cli.manifests.objects import Document, differences
from talos_stacks.findings import Finding, Path, Place, join_names, mark
from talos_stacks.machineconfig.placeholder import holds_encoded
from talos_stacks.topology.manifests import Chart

_GENERATED_HINT = "set a fixed value in the chart's values, or generate it inside the cluster"
_HUBBLE = "hubble.tls.auto.method: cronJob or certmanager, or hubble.enabled: false"
_CILIUM_VALUES = {
    "cilium-ca": _HUBBLE,
    "hubble-": _HUBBLE,
    "clustermesh-": "clustermesh.apiserver.tls.auto.method: cronJob or certmanager",
}
"""The Cilium values that stop the chart from generating keys while rendering, by the prefix of the Secret's name."""


def at(name: str, message: str, cure: str, *keys: str) -> Finding:
    """Return a finding for a chart in the stack file."""
    path: Path = ("manifests", "charts", name, *keys)
    return Finding(Place(path=path), message, cure)


def unstable(name: str, first: list[Document], second: list[Document]) -> Iterator[Finding]:
    """Report each object that differs between two renderings. Only paths are shown, never values."""
    paths_by_object: defaultdict[str, list[str]] = defaultdict(list)
    for object_name, path in differences(first, second):
        paths_by_object[object_name].append(path)
    for object_name, paths in paths_by_object.items():
        where = f" at {join_names(paths, limit=4)}" if any(paths) else ""
        secret = re.sub(r"^Secret (?:.*/)?", "", object_name)
        setting = next((values for prefix, values in _CILIUM_VALUES.items() if secret.startswith(prefix)), "")
        cure = f"set {setting} in the chart's values" if setting else _GENERATED_HINT
        yield at(name, f"{object_name} differs between renderings{where}", cure, "values")


def floating(name: str, rendering: Sequence[Document]) -> Iterator[Finding]:
    """Report each image that has no tag, or the tag `latest`."""
    for document in rendering:
        for image in dict.fromkeys(document.floating):
            yield at(name, f"{document.name} runs {image}, which is not pinned", "give it a fixed tag", "values")


def lost(name: str, chart: Chart, text: str) -> Iterator[Finding]:
    """Report secrets that are missing from the rendering, or are encoded so that no value can be substituted."""
    for secret in sorted(chart.secrets):
        if mark(secret) not in text:
            cure = "remove it, or point the chart at a Secret that you define in a manifests folder"
            yield at(name, f"uses the secret {secret}, but the chart ignores or transforms it", cure, "values")
    if holds_encoded(text):
        cure = "point the chart at a Secret that you define in a manifests folder"
        yield at(name, "encodes a secret together with other text, so its value cannot be substituted", cure, "values")
