"""Convert a kubeadm cluster's configuration to a stack file and patches."""

import base64
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.nodes import REGION_LABEL, ZONE_LABEL
from talos_stacks.findings import Finding
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.addons import convert_addons, convert_kube_vip, convert_storage
from talos_stacks.migration.kubeadm.cluster import convert_cluster
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.control_plane import (
    convert_api_server,
    convert_cloud_provider,
    convert_control_plane,
)
from talos_stacks.migration.kubeadm.conversion_report import NODES, ConversionBuilder, ReportLine, Waived
from talos_stacks.migration.kubeadm.kubelet import convert_kubelet, convert_pod_defaults
from talos_stacks.migration.kubeadm.nodes import convert_nodes, kubeadm_node_objects, labels_of, server_of
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.control_plane import convert_running_settings
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Blank, Commented, block, stack_file
from talos_stacks.topology import Node
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms import PLATFORMS, bare_metal
from talos_stacks.topology.platforms.bare_metal.settings import EXAMPLE_DISK

LISTS: Mapping[str, Mapping[str, str]] = {
    "/api/v1/namespaces/kube-system/secrets/cloud-config": {},
    "/api/v1/namespaces/kube-system/secrets/external-openstack-cloud-config": {},
}
"""The Secrets with the cloud.conf of OpenStack's cloud controller, as its own manifests and Kubespray name them."""
_CINDER_ZONE = "topology.cinder.csi.openstack.org/zone"
_ZONE = (ZONE_LABEL, "failure-domain.beta.kubernetes.io/zone")
_REGION = (REGION_LABEL, "failure-domain.beta.kubernetes.io/region")
_FLAVOR = ("node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type")
_FLAVOR_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""The cloud controller puts a flavor's ID into the label if its name is not a valid label value."""
_AUTH_URL = re.compile(r"^\s*auth-url\s*=\s*\"?(https://[^\s\"@]+)\"?\s*$", re.MULTILINE)
_GROUPS = Blank("the IDs of the old workers' groups that admit load balancers and other clients", text="[]")
_POOL = Blank(
    "the ID of the API's pool; without one, delete this key and the `server` of each control plane machine", text='""'
)
_KEY_ORDER = (
    *("name", "versions", "architecture", "secrets", "imported", "endpoint", "network", "apiServer"),
    *("allowSchedulingOnControlPlanes", "platform", "kubeadm", "nodes", "waivers"),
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


def _convert_cloud(existing: SourceCluster, platform: str | None, out: ConversionBuilder) -> None:
    """Keep the cloud provider, and complete the machines and nodes in ``out.stack``."""
    nodes = kubeadm_node_objects(existing)
    _convert_provider(nodes, out)
    if platform != "openstack":
        _report_lost_placement(nodes, out)
        return
    machines = out.stack["kubeadm"]["nodes"]
    for node, machine, replacement in zip(nodes, machines, out.stack["nodes"], strict=False):
        _convert_server(node, machine, replacement, out)
    settings = out.stack.setdefault("platform", {})
    _convert_auth_url(existing, settings, out)
    _convert_region(nodes, settings, out)
    settings["securityGroups"] = _GROUPS
    # The update stops a server at once, so it must also be able to change the load balancer in front of it.
    stops_api_servers = any("server" in machine for machine in machines if machine["role"] == "controlplane")
    if stops_api_servers and "vip" not in out.stack["network"]:
        settings["loadBalancerPool"] = _POOL


def _convert_provider(nodes: list[Object], out: ConversionBuilder) -> None:
    """Recognize a cloud controller by its work. Often only the kubelets have the flag, which the API does not show."""
    identified = [node for node in nodes if _provider_id(node)]
    if not identified or get(out.patches, NODES, "cluster", "externalCloudProvider"):
        return
    initialized = [node for node in identified if server_of(node) or _first_label(node, _FLAVOR)]
    if initialized:
        location = initialized[0].location("spec", "providerID")
        convert_cloud_provider(Argument("cloud-provider", "external", location), out)
    else:
        why = "Talos nodes get no provider ID; if a cloud controller sets it, enable cluster.externalCloudProvider"
        out.change(identified[0].location("spec", "providerID"), _provider_id(identified[0]), why)


def _report_lost_placement(nodes: list[Object], out: ConversionBuilder) -> None:
    for node in nodes:
        label = _first_label(node, _ZONE)
        if server_of(node):
            why = "its server, zone and flavor are carried over only with --platform openstack"
            out.change(node.location("spec", "providerID"), _provider_id(node), why)
        elif label and _provider_id(node):
            why = "create the Talos node in this zone, or pods may not reach their volumes"
            out.change(node.location("metadata", "labels", label), labels_of(node)[label], why)
        elif label:
            why = "the Talos node inherits this label, so create it in this zone (on Proxmox VE, on this host)"
            out.change(node.location("metadata", "labels", label), labels_of(node)[label], why)


def _convert_server(node: Object, machine: dict[str, Any], replacement: dict[str, Any], out: ConversionBuilder) -> None:
    """Without a provider ID, only Cinder's label comes from OpenStack. Anyone may have set the others."""
    server, labels = server_of(node), labels_of(node)
    if server:
        machine["server"] = server
        out.carry(node.location("spec", "providerID"), server, "server in kubeadm.nodes")
    if label := _first_label(node, (_CINDER_ZONE, *_ZONE) if server else (_CINDER_ZONE,)):
        replacement["availabilityZone"] = labels[label]
        out.carry(node.location("metadata", "labels", label), labels[label], "availabilityZone in nodes")
    label = _first_label(node, _FLAVOR)
    if server and label and _FLAVOR_ID.fullmatch(str(labels[label])):
        replacement["flavor"] = Blank(f"the name of the flavor {labels[label]}")
    elif server and label:
        replacement["flavor"] = labels[label]
        out.carry(node.location("metadata", "labels", label), labels[label], "flavor in nodes")


def _convert_region(nodes: list[Object], settings: dict[str, Any], out: ConversionBuilder) -> None:
    locations = {
        str(labels_of(node)[label]): node.location("metadata", "labels", label)
        for node in nodes
        if server_of(node) and (label := _first_label(node, _REGION))
    }
    if len(locations) == 1:
        ((region, location),) = locations.items()
        settings["region"] = region
        out.carry(location, region, "platform.region in the stack file")


def _convert_auth_url(existing: SourceCluster, settings: dict[str, Any], out: ConversionBuilder) -> None:
    """Take only the URL from cloud.conf. The credentials there belong to the cloud controller."""
    for secret in existing.all("Secret"):
        try:
            text = base64.b64decode(str(get(secret.value, "data", "cloud.conf") or "")).decode()
        except ValueError:
            continue
        if match := _AUTH_URL.search(text):
            settings["authUrl"] = match[1]
            out.carry(secret.location("data", "cloud.conf"), match[1], "platform.authUrl in the stack file")
            return


def _provider_id(node: Object) -> str:
    return str(get(node.value, "spec", "providerID") or "")


def _first_label(node: Object, names: tuple[str, ...]) -> str:
    """Return the first of these labels that has a value on the Node, or "" if none has."""
    return next((name for name in names if labels_of(node).get(name)), "")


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
    _convert_cloud(existing, platform, out)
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
