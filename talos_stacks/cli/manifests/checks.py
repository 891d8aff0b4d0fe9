"""What is wrong with a rendering, by object and place: what is not the same tomorrow, and secrets that got lost."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from talos_stacks.cli.manifests.objects import Document, differences
from talos_stacks.findings import Finding, Path, Place, mark
from talos_stacks.machineconfig.placeholder import holds_encoded
from talos_stacks.topology.manifests import Chart

_GENERATED = "give it a fixed value in the chart's values, or let something in the cluster make it"
_HUBBLE = "hubble.tls.auto.method: cronJob or certmanager, or hubble.enabled: false"
_CURES = {
    "cilium-ca": _HUBBLE,
    "hubble-": _HUBBLE,
    "clustermesh-": "clustermesh.apiserver.tls.auto.method: cronJob or certmanager",
}
"""What to write into Cilium's values, which makes keys while it is rendered, by how the names of its Secrets begin."""
_NAMED = 3
"""How many places a line names."""


def at(name: str, message: str, cure: str, *keys: str) -> Finding:
    """Return what is wrong with a chart of the stack file."""
    path: Path = ("manifests", "charts", name, *keys)
    return Finding(Place(path=path), message, cure)


def unstable(name: str, first: list[Document], second: list[Document]) -> Iterator[Finding]:
    """Each object that differs between two renderings, with its places and never a value."""
    found: defaultdict[str, list[str]] = defaultdict(list)
    for each, place in differences(first, second):
        found[each].append(place)
    for each, places in found.items():
        more = f" and {len(places) - _NAMED} more" if len(places) > _NAMED else ""
        where = f" at {', '.join(places[:_NAMED])}{more}" if any(places) else ""
        secret = re.sub(r"^Secret (?:.*/)?", "", each)
        known = next((cure for start, cure in _CURES.items() if secret.startswith(start)), "")
        cure = f"write into its values {known}" if known else _GENERATED
        yield at(name, f"{each} is another one in each rendering{where}", cure, "values")


def floating(name: str, rendering: Sequence[Document]) -> Iterator[Finding]:
    """Each image without a tag, or with the tag latest."""
    for each in rendering:
        for image in dict.fromkeys(each.floating):
            yield at(name, f"{each.name} runs {image}, which is another image later", "give it a tag", "values")


def lost(name: str, chart: Chart, text: str) -> Iterator[Finding]:
    """Secrets that are not in the text, or in a form that no value can be put into."""
    for secret in sorted(chart.secrets):
        if mark(secret) not in text:
            cure = "take it out, or give the chart the name of a Secret that you make in a folder of manifests"
            yield at(name, f"asks for the secret {secret}, and the chart does not use it or changes it", cure, "values")
    if holds_encoded(text):
        cure = "give the chart the name of a Secret that you make in a folder of manifests"
        yield at(name, "encodes a secret together with other text, so its value cannot be put in", cure, "values")
