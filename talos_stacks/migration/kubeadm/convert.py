"""A running kubeadm cluster as a stack file and patches, or everything that cannot become one."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.migration.kubeadm.addons import addons
from talos_stacks.migration.kubeadm.api_server import api_server
from talos_stacks.migration.kubeadm.cluster import cluster
from talos_stacks.migration.kubeadm.control_plane import control_plane
from talos_stacks.migration.kubeadm.conversion_report import Line, Transcript, Waived
from talos_stacks.migration.kubeadm.kubelet import kubelet
from talos_stacks.migration.kubeadm.nodes import nodes
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.migration.yaml_writer import Blank, Noted, block, stack_file
from talos_stacks.topology import Node
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.versions import Version

_ORDER = (
    *(
        "name",
        "versions",
        "architecture",
        "secrets",
        "endpoint",
        "network",
        "apiServer",
        "allowSchedulingOnControlPlanes",
    ),
    *("platform", "nodes", "waivers"),
)
_SECRETS = Noted({"importFrom": "machineSecrets"}, ("The PKI that runs: `talos-stacks kubeadm import` brings it.",))
_NETWORK = {
    "nodes": Blank("the network of the machines' addresses, such as 10.0.0.0/24; beside it gateway, nameservers")
}


@dataclass(frozen=True)
class Transcription:
    """What became of everything. ``files`` are texts by their paths in a checkout; none where something is refused."""

    carried: Sequence[Line]
    changed: Sequence[Line]
    refused: Sequence[Finding]
    waived: Sequence[Waived]
    files: Mapping[str, str]


def transcribe(
    objects: Sequence[Object], name: str, talos: Version, platform: str | None, waivers: Mapping[str, str]
) -> Transcription:
    """Transcribe a cluster into the stack ``name``; ``waivers`` are reasons by what may be left out.

    Raises FindingsError where there is no ClusterConfiguration that can be read.
    """
    existing, out = Existing(objects), Transcript(waivers)
    cluster(existing, talos, out)
    addons(existing, out)
    api_server(existing, talos, out)
    control_plane(existing, out)
    kubelet(existing, out)
    nodes(existing, out)
    out.refuse_idle_waivers()
    files = (
        {} if out.refused else {f"Pulumi.{name}.yaml": _stack_file(name, platform, out), **dict(_patches(name, out))}
    )
    return Transcription(out.carried, out.changed, out.refused, out.waived, files)


def _stack_file(name: str, platform: str | None, out: Transcript) -> str:
    settings, of_each_node = _of_platform(platform)
    found = {
        **out.stack,
        "name": name,
        "secrets": _SECRETS,
        "network": {**_NETWORK, **out.stack["network"]},
        "platform": settings,
        "nodes": [{**node, **of_each_node} for node in out.stack["nodes"]],
    }
    ordered = {key: found[key] for key in _ORDER if key in found}
    about = [
        f"{name}: a kubeadm cluster that becomes Talos, as `talos-stacks kubeadm transcribe` read it.",
        f'What is marked "fill in" only you can say; `talos-stacks check --stack {name}` tells what is missing.',
        *(f"Left out: {waived}" for waived in out.waived),
    ]
    return stack_file(about, ordered)


def _of_platform(kind: str | None) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the settings of a platform, and what each node has for it: what must be there, to be filled in."""
    if kind is None:
        return {"kind": Blank(f"one of {', '.join(PLATFORMS)}")}, {}
    platform, common = PLATFORMS[kind], _required(Node)
    own = {key: blank for key, blank in _required(platform.node).items() if key not in common}
    return {**_required(platform.settings), "kind": kind}, own


def _required(model: type[Model]) -> dict[str, Any]:
    fields = {field.alias or name: field for name, field in model.model_fields.items() if field.is_required()}
    return {key: Blank(_example(field.examples)) for key, field in fields.items()}


def _example(examples: Sequence[object] | None) -> str:
    return f"such as {json.dumps(examples[0])}" if examples else "as the schema in docs/ says"


def _patches(name: str, out: Transcript) -> Iterator[tuple[str, str]]:
    for file, values in sorted(out.patches.items()):
        guard = f'{{% if cluster.name == "{name}" %}}'
        yield f"patches/{file.format(name)}.yaml.j2", "\n".join([guard, *block(values), "{% endif %}"]) + "\n"
