"""Convert what the Nodes say about their cloud: the provider and, on OpenStack, servers, zones and flavors."""

import base64
import re
from collections.abc import Mapping
from typing import Any

from talos_stacks.clients.kubernetes.nodes import REGION_LABEL, ZONE_LABEL
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.control_plane import convert_cloud_provider
from talos_stacks.migration.kubeadm.conversion_report import NODES, ConversionBuilder
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, labels_of, server_of
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Blank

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


def convert_cloud(existing: SourceCluster, platform: str | None, out: ConversionBuilder) -> None:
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
