"""Check a rendered chart for output that is not reproducible, floating image tags and lost secrets."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from talos_stacks.cli.commands.manifests.objects import ManifestObject, differences
from talos_stacks.findings import Finding, Location, Path, join_names, secret_placeholder
from talos_stacks.machineconfig.placeholder import has_encoded_placeholder
from talos_stacks.topology.manifests import Chart

_GENERATED_HINT = "set a fixed value in the chart's values, or generate it inside the cluster"
_CERTIFICATE_HOOK = "cronJob also needs `hooks: apply` on the chart before Cilium 1.19"
_HUBBLE = "hubble.tls.auto.method: cronJob or certmanager, or hubble.enabled: false"
_CILIUM_VALUES = {
    "cilium-ca": _HUBBLE,
    "hubble-": _HUBBLE,
    "clustermesh-": "clustermesh.apiserver.tls.auto.method: cronJob or certmanager",
}
"""The Cilium values that stop the chart from generating keys while rendering, by the prefix of the Secret's name."""


def chart_finding(name: str, message: str, hint: str, *keys: str) -> Finding:
    """Return a finding for a chart in the stack file."""
    path: Path = ("manifests", "charts", name, *keys)
    return Finding(Location(path=path), message, hint)


def unreproducible_objects(name: str, first: list[ManifestObject], second: list[ManifestObject]) -> Iterator[Finding]:
    """Report each object that differs between two renderings. Only paths are shown, never values."""
    paths_by_object: defaultdict[str, list[str]] = defaultdict(list)
    for object_name, path in differences(first, second):
        paths_by_object[object_name].append(path)
    for object_name, paths in paths_by_object.items():
        where = f" at {join_names(paths, limit=4)}" if any(paths) else ""
        secret = re.sub(r"^Secret (?:.*/)?", "", object_name)
        setting = next((values for prefix, values in _CILIUM_VALUES.items() if secret.startswith(prefix)), "")
        hint = f"set {setting} in the chart's values; {_CERTIFICATE_HOOK}" if setting else _GENERATED_HINT
        yield chart_finding(name, f"{object_name} differs between renderings{where}", hint, "values")


def floating_images(name: str, rendering: Sequence[ManifestObject]) -> Iterator[Finding]:
    """Report each image that has no tag, or the tag `latest`."""
    for document in rendering:
        for image in dict.fromkeys(document.floating_images):
            yield chart_finding(
                name, f"{document.name} runs {image}, which is not pinned", "give it a fixed tag", "values"
            )


def skipped_upgrade_hooks(name: str, previous_version: str, hooks: Sequence[str]) -> Finding:
    """Return the warning for a new chart version, which Helm would install with hooks."""
    message = f"lacks the hooks that Helm would run to upgrade it from {previous_version}: {join_names(hooks, limit=6)}"
    hint = "read the chart's upgrade notes before `talos-stacks up`, because such a hook may migrate data or CRDs"
    return chart_finding(name, message, hint)


def lost_secrets(name: str, chart: Chart, text: str) -> Iterator[Finding]:
    """Report secrets that are missing from the rendering, or are encoded so that no value can be substituted."""
    for secret in sorted(chart.secrets):
        if secret_placeholder(secret) not in text:
            hint = "remove it, or point the chart at a Secret that you define in a manifests folder"
            yield chart_finding(
                name, f"uses the secret {secret}, but the chart ignores or transforms it", hint, "values"
            )
    if has_encoded_placeholder(text):
        hint = "point the chart at a Secret that you define in a manifests folder"
        yield chart_finding(
            name, "encodes a secret together with other text, so its value cannot be substituted", hint, "values"
        )
