"""Convert a kubeadm cluster's configuration to a stack file and patches."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm.addons import convert_addons
from talos_stacks.migration.kubeadm.api_server import convert_api_server
from talos_stacks.migration.kubeadm.cloud import convert_cloud
from talos_stacks.migration.kubeadm.cluster import convert_cluster
from talos_stacks.migration.kubeadm.control_plane import convert_control_plane
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder, ReportLine, Waived
from talos_stacks.migration.kubeadm.kube_vip import convert_kube_vip
from talos_stacks.migration.kubeadm.kubelet import convert_kubelet
from talos_stacks.migration.kubeadm.nodes import convert_nodes
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.pod_defaults import convert_pod_defaults
from talos_stacks.migration.kubeadm.preflight.settings import convert_running_settings
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.kubeadm.storage import convert_storage
from talos_stacks.migration.yaml_writer import Blank, Commented, block, stack_file
from talos_stacks.topology import Node
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms import PLATFORMS, bare_metal
from talos_stacks.topology.platforms.bare_metal.node import EXAMPLE_DISK

_KEY_ORDER = (
    *(
        "name",
        "versions",
        "architecture",
        "secrets",
        "imported",
        "endpoint",
        "network",
        "apiServer",
        "allowSchedulingOnControlPlanes",
    ),
    *("platform", "kubeadm", "nodes", "waivers"),
)
_SECRETS = Commented(
    {"importFrom": "machineSecrets"}, ("The cluster's PKI. Import it with `talos-stacks kubeadm import`.",)
)
_NETWORK = {"nodes": Blank("the subnet of the nodes, such as 10.0.0.0/24; also add gateway and nameservers")}
_KUBEADM_NOTES = (
    "The machines that run now. A machine is removed after the node that `replaces` it has joined, or before if that",
    "node reuses its address. An update pauses after the node in `upTo`; name a later one, or remove it, to continue.",
)
_OPENSTACK_NOTE = "Also add applicationCredential, and the old machines' network as `network: { id: ID, subnet: ID }`."


@dataclass(frozen=True)
class Conversion:
    """The outcome of each setting. ``files`` maps project paths to content, and is empty if anything is unsupported."""

    carried: Sequence[ReportLine]
    changed: Sequence[ReportLine]
    unsupported: Sequence[Finding]
    waived: Sequence[Waived]
    files: Mapping[str, str]


def convert(
    objects: Sequence[Object],
    name: str,
    talos: Version,
    platform: str | None,
    waivers: Mapping[str, str],
    evidence: str = "",
) -> Conversion:
    """Convert a cluster to the stack ``name``. ``waivers`` maps the name of a finding to the reason.

    ``evidence`` is the project's folder with evidence for the preflight, if it has one.
    Raises FindingsError if there is no valid ClusterConfiguration.
    """
    existing, out = SourceCluster(objects), ConversionBuilder(waivers)
    convert_cluster(existing, talos, out)
    convert_addons(existing, out)
    convert_kube_vip(existing, out)
    convert_api_server(existing, talos, out)
    convert_control_plane(existing, out)
    convert_kubelet(existing, out)
    convert_nodes(existing, out, platform)
    convert_cloud(existing, platform, out)
    convert_storage(existing, out)
    convert_pod_defaults(existing, out)
    out.reject_unused_waivers()
    if evidence:
        out.stack["kubeadm"]["evidence"] = evidence
    if carried_waivers := list(_preflight_waivers(existing, talos, out)):
        out.stack["kubeadm"]["waivers"] = carried_waivers
    files = (
        {}
        if out.unsupported
        else {f"Pulumi.{name}.yaml": _stack_file(name, platform, out), **dict(_patches(name, out))}
    )
    return Conversion(out.carried, out.changed, out.unsupported, out.waived, files)


def _preflight_waivers(existing: SourceCluster, talos: Version, out: ConversionBuilder) -> Iterator[dict[str, str]]:
    """Waive what this conversion has settled, because the update repeats the preflight without its flags and files."""
    reasons = {waived.finding.check: waived.reason for waived in out.waived}
    for name in dict.fromkeys(finding.check for finding in convert_running_settings(existing, talos).unsupported):
        if name in reasons:
            yield {"check": "settings", "object": name, "reason": reasons[name]}
    if "encryption-provider-config" in existing.effective_settings("apiServer", ConversionBuilder({})).arguments:
        yield {"check": "encryption-keys", "reason": "transcribe has converted the EncryptionConfiguration"}


def _stack_file(name: str, platform: str | None, out: ConversionBuilder) -> str:
    settings, node_blanks = _platform_blanks(platform)
    settings |= out.stack.get("platform", {})
    topology = {
        **out.stack,
        "name": name,
        "secrets": _SECRETS,
        "imported": True,
        "network": {**_NETWORK, **out.stack["network"]},
        "platform": Commented(settings, (_OPENSTACK_NOTE,)) if platform == "openstack" else settings,
        "kubeadm": Commented(out.stack["kubeadm"], _KUBEADM_NOTES),
        "nodes": [_with_blanks(node, node_blanks) for node in out.stack["nodes"]],
    }
    ordered = {key: topology[key] for key in _KEY_ORDER if key in topology}
    header = [
        f"{name}: a kubeadm cluster that migrates to Talos. Generated by `talos-stacks kubeadm transcribe`.",
        f'Provide the values marked "fill in". `talos-stacks check --stack {name}` lists those that are missing.',
        *(f"Waived: {waived}" for waived in out.waived),
    ]
    return stack_file(header, ordered)


def _with_blanks(node: Mapping[str, Any], blanks: Mapping[str, Any]) -> dict[str, Any]:
    return {**node, **{key: blank for key, blank in blanks.items() if key not in node}}


def _platform_blanks(kind: str | None) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return blanks for a platform's required keys: those under ``platform``, and those of each node."""
    if kind is None:
        return {"kind": Blank(f"one of {', '.join(PLATFORMS)}")}, {}
    platform, common = PLATFORMS[kind], _required_blanks(Node)
    node_blanks = {key: blank for key, blank in _required_blanks(platform.node).items() if key not in common}
    if platform is bare_metal.PLATFORM:  # A rule requires this key, because only the metal image needs it.
        node_blanks["installDisk"] = Blank(_example([EXAMPLE_DISK]))
    return {**_required_blanks(platform.settings), "kind": kind}, node_blanks


def _required_blanks(model: type[Model]) -> dict[str, Any]:
    fields = {field.alias or name: field for name, field in model.model_fields.items() if field.is_required()}
    return {key: Blank(_example(field.examples)) for key, field in fields.items()}


def _example(examples: Sequence[object] | None) -> str:
    return f"such as {json.dumps(examples[0])}" if examples else "see the schema in docs/"


def _patches(name: str, out: ConversionBuilder) -> Iterator[tuple[str, str]]:
    for file, values in sorted(out.patches.items()):
        guard = f'{{% if cluster.name == "{name}" %}}'
        yield f"patches/{file.format(name)}.yaml.j2", "\n".join([guard, *block(values), "{% endif %}"]) + "\n"
