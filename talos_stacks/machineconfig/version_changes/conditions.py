"""Which nodes each change of a Talos version affects, and which choices must hold from its first boot.

A node boots the new version with its old config, and takes pods before it gets the new one. Those pods would keep the
new search domains and mount options until they are recreated, and a node without time sync would never become ready.
So such choices are copied into the old config. The caller finds out whether the old version accepts the result.
"""

import tomllib
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address
from typing import Any, override

from talos_stacks.core import limits
from talos_stacks.machineconfig.containerd import ignored_server_settings
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet
from talos_stacks.machineconfig.link_settings import STOPS_DEFAULT_DHCP, link_settings
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.fields import set_field
from talos_stacks.machinery.releases.talos_features import always_uses_rbac, keeps_empty_search_domains
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import deep_copy, get

MOUNTED_KINDS = ("UserVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig")
SEARCH_DOMAINS = ("machine", "network", "searchDomains")
NAMESERVERS = ("machine", "network", "nameservers")
NO_DEFAULT_DOMAIN = ("machine", "network", "disableSearchDomain")
_TIME_SERVERS = ("machine", "time", "servers")
FLEX_VOLUME_FOLDER = "/usr/libexec/kubernetes"
DEFAULT_TIME_SERVER = "time.cloudflare.com"
NRI_FOLDERS = ("/var/run/nri", "/run/nri")
NRI_PLUGIN = "io.containerd.nri.v1.nri"
_ETCD_CLIENT_PORT, _ETCD_HTTP_PORT = 2379, 2383
_KUBELET_CONFIG = ("machine", "kubelet", "extraConfig")
_MAIN = (V1ALPHA1_KIND, "")


def is_control_plane(final: FinalConfig) -> bool:
    return final.node.is_controlplane


def lacks_sysctl(final: FinalConfig, keys: tuple[str, ...]) -> bool:
    return any(final.find("machine", "sysctls", key) is None for key in keys)


def lacks_kernel_argument(final: FinalConfig, name: str) -> bool:
    arguments = final.topology.image_of(final.node).extra_kernel_args
    return all(argument.removeprefix("-").partition("=")[0] != name for argument in arguments)


def has_default_lockdown(final: FinalConfig) -> bool:
    return final.topology.image_of(final.node).secure_boot and lacks_kernel_argument(final, "lockdown")


def enforces_selinux(final: FinalConfig) -> bool:
    return "enforcing=1" in final.topology.image_of(final.node).extra_kernel_args


def has_extension(final: FinalConfig, name: str) -> bool:
    return final.topology.image_of(final.node).has(name)


def has_document(final: FinalConfig, kind: str) -> bool:
    return bool(final.configuration.of_kind(kind))


def has_container_with_image_user(final: FinalConfig) -> bool:
    return any(not document.values.get("runAs") for document in final.configuration.of_kind("ContainerConfig"))


def has_default_image_collection(final: FinalConfig) -> bool:
    keys = ("imageGCHighThresholdPercent", "imageGCLowThresholdPercent")
    return all(final.find(*_KUBELET_CONFIG, key) is None for key in keys)


def reserves_no_memory(final: FinalConfig) -> bool:
    reserved = final.find(*_KUBELET_CONFIG, "systemReserved")
    return bool(reserved) and get(reserved, "memory") is None


def has_nvidia_toolkit(final: FinalConfig) -> bool:
    return any("nvidia-container-toolkit" in name for name in final.topology.image_of(final.node).extensions)


def has_default_oom_handler(final: FinalConfig) -> bool:
    return all(document.kind != "OOMConfig" for document in final.configuration.documents)


def lacks_rbac(final: FinalConfig) -> bool:
    """Return whether the Talos API has ignored roles, which it does by default. Newer contracts omit the setting."""
    return not always_uses_rbac(final.topology.versions.contract) and not final.find("machine", "features", "rbac")


def deploys_flannel(final: FinalConfig) -> bool:
    return final.node.is_controlplane and final.topology.network.cni == "flannel"


def mirrors_old_etcd_registry(final: FinalConfig) -> bool:
    mirrors = final.find("machine", "registries", "mirrors") or {}
    is_mirrored = "gcr.io" in mirrors or "*" in mirrors
    return final.node.is_controlplane and is_mirrored and not final.find("cluster", "etcd", "image")


def lacks_nameserver_of_a_family(final: FinalConfig) -> bool:
    try:
        families = {ip_address(server).version for server in final.find(*NAMESERVERS) or ()}
    except ValueError:  # a secret, whose family is unknown
        return False
    return bool(families) and any(address.version not in families for address in final.node.addresses)


def volumes_with_default_mount(final: FinalConfig) -> list[Document]:
    volumes = (document for document in final.configuration.documents if document.kind in MOUNTED_KINDS)
    return [volume for volume in volumes if get(volume.values, "mount", "secure") is None]


def filesystems_with_default_mount(final: FinalConfig) -> list[Document]:
    """Return those of ``volumes_with_default_mount`` that are no directories, which have no mount options in 1.13."""
    return [volume for volume in volumes_with_default_mount(final) if volume.values.get("volumeType") != "directory"]


def inherits_search_domains(final: FinalConfig) -> bool:
    domains = final.find(*SEARCH_DOMAINS)
    is_cleared = domains == [] and keeps_empty_search_domains(final.talos)
    return not (domains or is_cleared) and uses_dhcp(final)


def uses_dhcp(final: FinalConfig) -> bool:
    """Return whether the node runs DHCPv4.

    Talos also runs DHCP on ports that the config does not mention. That counts only if the node gets its address so.
    """
    links = [link for link in link_settings(final.configuration) if not link.is_ignored]
    if any(link.dhcp for link in links):
        return True
    kinds = {document.kind for document in final.configuration.documents}
    if kinds.intersection(STOPS_DEFAULT_DHCP):
        return False
    return all(own.ip != final.node.address for link in links for own in link.addresses)


def has_default_time_server(final: FinalConfig) -> bool:
    """Return whether the node synchronizes its time, and names no server. Talos ignores ``useNTS`` without servers."""
    return not final.find(*_TIME_SERVERS) and not final.find("machine", "time", "disabled")


def has_default_etcd_metrics(final: FinalConfig) -> bool:
    return final.node.is_controlplane and not final.find("cluster", "etcd", "extraArgs", "listen-metrics-urls")


def leaves_etcd_http_port_open(final: FinalConfig) -> bool:
    """Return whether a firewall that accepts by default restricts etcd's client port, but not its HTTP port."""
    firewall = RuleSet.of(final.configuration)
    if firewall.blocks or not final.node.is_controlplane:
        return False
    return bool(firewall.rules_for([_ETCD_CLIENT_PORT], "tcp")) and not firewall.rules_for([_ETCD_HTTP_PORT], "tcp")


def has_default_nri(final: FinalConfig) -> bool:
    return all(NRI_PLUGIN not in part for part in _containerd_parts(final))


def has_moved_containerd_setting(final: FinalConfig) -> bool:
    """Return whether a part of containerd's config has a setting that version 4 of that config ignores."""
    parts = []
    for text in _containerd_parts(final):
        with suppress(ValueError):  # a check reports the syntax
            parts.append(limits.parse_nested(tomllib.loads, text))
    return any(any(ignored_server_settings(part, parts)) for part in parts)


def uses_flex_volume_folder(final: FinalConfig) -> bool:
    manifests = final.all_at("cluster", "inlineManifests", "*", "contents")
    mounts = final.all_at("machine", "kubelet", "extraMounts", "*", "source")
    return any(FLEX_VOLUME_FOLDER in value for _, _, value in (*manifests, *mounts))


def _containerd_parts(final: FinalConfig) -> Iterator[str]:
    for _, _, content in final.all_at("content", kinds=("CRICustomizationConfig",)):
        yield content
    for file in final.find("machine", "files") or ():
        if file.get("path", "").startswith("/etc/cri/conf.d/"):
            yield file.get("content", "")


class _NewerDocument(Document):
    """A document that is written in full, even for a release that would leave out some of its values.

    Talos 1.13 drops an empty list of search domains when it writes a config. But it accepts the list and stores the
    text that it was given, so Talos 1.14 finds it (controllers/config/persistence.go of v1.13.9).
    """

    @override
    def encode(self, release: Release) -> dict[str, Any]:
        """Return the values as the newest release serializes them."""
        return super().encode(max(release, DEFAULT_RELEASE))


def with_sysctls(current: Configuration, desired: Configuration, keys: tuple[str, ...]) -> Configuration:
    for key in keys:
        current = _with_field(current, desired, ("machine", "sysctls", key))
    return current


def with_time_servers(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the desired time servers, if it has none."""
    if current.find(*_TIME_SERVERS) or not desired.find(*_TIME_SERVERS):
        return current
    for document in desired.of_kind("TimeSyncConfig"):
        return _of(
            current, _copies(current) | {document.id: _NewerDocument(document.kind, document.struct, document.values)}
        )
    return _with_field(current, desired, _TIME_SERVERS)


def with_executable_volumes(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with ``mount.secure: false`` on each of its volumes that is to get it."""
    documents = _copies(current)
    for volume in desired.documents:
        if volume.kind in MOUNTED_KINDS and volume.id in documents and get(volume.values, "mount", "secure") is False:
            set_field(documents[volume.id].values, ("mount", "secure"), False)
    return _of(current, documents)


def without_search_domains(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the ResolverConfig that clears the search domains, unless it has other nameservers.

    New nameservers can cut a node off, so they wait for the gates of a config change.
    """
    if desired.find(*SEARCH_DOMAINS) != [] or current.find(*NAMESERVERS) != desired.find(*NAMESERVERS):
        return current
    documents = _copies(current)
    for resolver in desired.of_kind("ResolverConfig"):
        documents[resolver.id] = _NewerDocument(resolver.kind, resolver.struct, resolver.values)
        machine = documents[_MAIN].values["machine"]
        network = machine.get("network") or {}
        for field in (NAMESERVERS, NO_DEFAULT_DOMAIN, SEARCH_DOMAINS):
            network.pop(field[-1], None)
        if not network and "network" not in desired.v1alpha1["machine"]:
            machine.pop("network", None)
    return _of(current, documents)


def _with_field(current: Configuration, desired: Configuration, field: tuple[str, ...]) -> Configuration:
    value = get(desired.v1alpha1, *field)
    if value is None:
        return current
    documents = _copies(current)
    set_field(documents[_MAIN].values, field, deep_copy(value))
    return _of(current, documents)


def _copies(config: Configuration) -> dict[tuple[str, str], Document]:
    return {document.id: document.copy() for document in config.documents}


def _of(config: Configuration, documents: dict[tuple[str, str], Document]) -> Configuration:
    return replace(config, documents=tuple(documents.values()))
