"""Reduce a machine config to what it makes a node do, so that configs of different contracts can be compared.

The result has the documents of the newest contract, with explicit defaults. A field without a document stays in the
v1alpha1 document, so nothing escapes a comparison. Covers Talos 1.10 to 1.15.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts import conversion
from talos_stacks.machineconfig.contracts.arguments import jwt_authenticators, normalize_masks
from talos_stacks.machineconfig.contracts.defaults import NEW_DEFAULTS, NewDefault
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.disk_settings import REAL_DISK_CEL
from talos_stacks.machineconfig.link_settings import LINK_KINDS
from talos_stacks.machineconfig.model import PATCH
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents, kind_of, without_indexes
from talos_stacks.machinery.base import AUDIT_POLICY, default_pod_network
from talos_stacks.machinery.checks.cross_document import CONTROL_PLANE_KINDS
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, encryption_config
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS
from talos_stacks.machinery.releases.talos_features import uses_documents, uses_etcd_documents, uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import deep_copy, get
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

BEHAVIOR = "behavior"
"""The title of what follows from a config's format or order, rather than from one of its values."""
Meaning = dict[str, dict[str, Any]]
_FORMATS = {"KubeClusterConfig": uses_documents, "HostnameConfig": uses_hostname_document}
"""The kind that marks each format, newest first."""
_MERGED_KINDS = ("SysctlConfig", "SysfsConfig", "ResolverConfig", "StaticHostConfig", *LINK_KINDS)
"""The kinds that add to the v1alpha1 fields. Any other document hides them."""
_IGNORED_BY_WORKERS = (*CONTROL_PLANE_KINDS, "KubeInlineManifestConfig", "KubeExternalManifestConfig")
_COMPONENTS = ("apiServer", "controllerManager", "scheduler", "proxy")
_IMPLIED_FIELDS = {
    "machine.features.kubePrism.enabled": False,
    "machine.features.kubernetesTalosAPIAccess.enabled": False,
    "machine.kubelet.disableManifestsDirectory": False,
    "cluster.discovery.enabled": False,
}
"""What an omission means in a whole config. In a patch, it keeps the earlier value."""
_ETCD = ("cluster", "etcd")
_ETCD_MEMBER = "EtcdMemberConfig"
_HOST_DNS = ("machine", "features", "hostDNS")
_DEFAULTS: Mapping[str, Mapping[str, Any]] = {
    "BondConfig": {"updelay": 0, "downdelay": 0, "miimon": 0},
    "DHCPv4Config": {"clientIdentifier": "mac", "routeMetric": 1024},
    "DHCPv6Config": {"clientIdentifier": "mac", "routeMetric": 1024},
    "KubeAPIServerConfig": {"apiPort": 6443, "startupProbes": True},
    "KubeControllerManagerConfig": {"enabled": True},
    "KubeCoreDNSConfig": {"enabled": True},
    "KubePrismConfig": {"readinessCheck": False},
    "KubeProxyConfig": {"enabled": True},
    "KubeSchedulerConfig": {"enabled": True},
}
_IDENTITY = """HostnameConfig KubeClusterConfig DiscoveryIdentityConfig KubeAPIServerCAConfig KubeAggregatorCAConfig
    KubeServiceAccountConfig:issuer KubeEtcdEncryptionConfig KubeAPIServerConfig:certExtraSANs
    KubeNetworkConfig:dnsDomain KubeNetworkConfig:podSubnets KubeNetworkConfig:serviceSubnets
    machine.type machine.token machine.ca machine.acceptedCAs machine.certSANs cluster.token cluster.etcd.ca
    EtcdCAConfig"""
"""The names, keys and certificates of a node and its cluster."""


def format_of(documents: Documents) -> Contract | None:
    """Return the first contract with a config's format, or None for the format of a single document."""
    return next((since.contract for kind, since in _FORMATS.items() if kind in documents), None)


def _format_for(contract: Contract) -> Contract | None:
    """Return the result of ``format_of`` for the configs that a contract generates."""
    return next((since.contract for since in _FORMATS.values() if since(contract)), None)


def has_older_format(documents: Documents, old: Contract, new: Contract) -> bool:
    """Return whether a node's config has the format of contract ``old``, and would have another under ``new``."""
    if _format_for(old) != _format_for(new):
        return format_of(documents) == _format_for(old)
    return uses_etcd_documents(new) and not uses_etcd_documents(old) and _has_etcd_fields(documents)


def _has_etcd_fields(documents: Documents) -> bool:
    return get(documents, MAIN, *_ETCD) is not None


def in_same_format(old: Documents, new: Documents) -> tuple[Documents, Documents]:
    """Return two configs of a node in one format, so that a setting that only moves is no change."""
    if _has_etcd_fields(old) != _has_etcd_fields(new):
        old, new = _with_etcd_documents(old), _with_etcd_documents(new)
    formats = {format_of(old), format_of(new)}
    if len(formats) == 1:
        return old, new
    one, other = map(_without_behavior if uses_documents.contract in formats else with_hostname_document, (old, new))
    return one, other


def _without_behavior(documents: Documents) -> Documents:
    return {title: values for title, values in meaning(documents, uses_documents.contract).items() if title != BEHAVIOR}


def _with_etcd_documents(documents: Documents) -> Documents:
    """Move only etcd's settings. Their form does not depend on that of the other settings."""
    if not _has_etcd_fields(documents):
        return documents
    main = documents[MAIN]
    moves = [move for move in conversion.convert(main, uses_etcd_documents.contract) if is_within(move.source, _ETCD)]
    moved = {_ETCD_MEMBER: {}, **_documents_of(moves)}
    etcd = {kind: {"apiVersion": V1ALPHA1_KIND, "kind": kind, **values} for kind, values in moved.items()}
    return {**documents, MAIN: conversion.without_sources(main, moves), **etcd}


def with_hostname_document(documents: Documents) -> Documents:
    """Move only the hostname. Talos before 1.14 reboots even for a change of a feature that it ignores."""
    main = documents.get(MAIN, {})
    moves = [conversion.Move(conversion.HOSTNAME, ())] if get(main, *conversion.HOSTNAME) else []
    return {**documents, MAIN: _pruned(conversion.without_sources(main, moves)), "HostnameConfig": _hostname(documents)}


def in_documents(documents: Documents, contract: Contract, stays: Callable[[Path], bool] = lambda _: False) -> Meaning:
    """Return a whole config in a contract's format, without headers. ``stays`` selects fields that do not move."""
    main = with_implied_fields(documents)
    moves = [move for move in conversion.convert(main, contract) if not stays(move.source)]
    result = _documents_of(moves)
    for title, values in documents.items():
        own = {key: deep_copy(value) for key, value in values.items() if key not in ("apiVersion", "kind", "name")}
        if kind_of(title) in _MERGED_KINDS:
            conversion.put_into(result.setdefault(title, {}), (), own)
        elif title != MAIN:
            result[title] = own
    result |= {MAIN: _pruned(conversion.without_sources(main, moves)), "HostnameConfig": _hostname(documents)}
    for kind in ("KubeNodeConfig", *(() if stays(_HOST_DNS) else ("ResolverConfig",))):
        result.setdefault(kind, {})
    if not _is_control_plane(documents):
        return {title: values for title, values in result.items() if kind_of(title) not in _IGNORED_BY_WORKERS}
    _complete_control_plane(result, documents)
    if "EtcdCAConfig" in result and "EtcdCAConfig" not in documents:  # the fields always run a member
        result.setdefault(_ETCD_MEMBER, {})
    if not stays(("cluster", "secretboxEncryptionSecret")):
        result.setdefault(ENCRYPTION_KIND, {"config": _encryption(result[MAIN].get("cluster") or {})})
    if not stays(("cluster", "apiServer")):
        _complete_api_server(result, documents)
    return result


def meaning(documents: Documents, contract: Contract = NEWEST_TALOS) -> Meaning:
    """Return the canonical form of a node's whole config, on a Talos release that supports both compared contracts."""
    result = in_documents(documents, contract)
    result[BEHAVIOR] = {
        "ukiCmdline": "UnattendedInstallConfig" in documents
        or bool(get(documents, MAIN, "machine", "install", "grubUseUKICmdline")),
        "defaultDhcp": not any(kind_of(title) in LINK_KINDS for title in documents if _is_link_or_dhcp(title)),
    }
    if _is_control_plane(documents):
        _normalize_control_plane(result, documents)
    else:
        _normalize_worker(result)
    normalize_masks(result, is_control_plane=_is_control_plane(documents))
    _name_links_by_selector(result)
    _name_manifests_by_url(result)
    _normalize_mirrors(result)
    _normalize_disks(result)
    return {title: _pruned({**_DEFAULTS.get(kind_of(title), {}), **values}) for title, values in result.items()}


def _is_link_or_dhcp(title: str) -> bool:
    return kind_of(title) not in (conversion.ALIAS_KIND, *VIP_DOCUMENTS)


def _is_control_plane(documents: Documents) -> bool:
    return get(documents, MAIN, "machine", "type") in ("controlplane", "init")


def with_implied_fields(documents: Documents) -> dict[str, Any]:
    """Return the v1alpha1 document with the values that its omissions mean, and without what the node ignores."""
    main: dict[str, Any] = deep_copy(dict(documents.get(MAIN, {})))
    for setting, default in _IMPLIED_FIELDS.items():
        *parents, key = setting.split(".")
        if (parent := get(main, *parents)) is not None:
            parent.setdefault(key, default)
    cluster = main.get("cluster") or {}
    if "discovery" in cluster and get(cluster, "discovery", "registries", "kubernetes", "disabled") is None:
        conversion.put_into(cluster, ("discovery", "registries", "kubernetes", "disabled"), False)
    if "KubeNetworkConfig" not in documents:
        cluster["network"] = default_pod_network() | {
            key: value for key, value in (cluster.get("network") or {}).items() if value
        }
    if "network" in cluster and not get(cluster, "network", "cni", "name"):
        conversion.put_into(cluster, ("network", "cni", "name"), "flannel")
    if "allowSchedulingOnControlPlanes" in cluster:
        cluster.pop("allowSchedulingOnMasters", None)
    if not _is_control_plane(documents):
        for key in ("allowSchedulingOnControlPlanes", "allowSchedulingOnMasters", *_COMPONENTS):
            cluster.pop(key, None)
    return main


def _documents_of(moves: list[conversion.Move]) -> Meaning:
    result: Meaning = {}
    for put in (put for move in moves for put in move.puts):
        conversion.put_into(result.setdefault(put.title, {}), put.key, put.value)
    return {title: values for title, values in result.items() if PATCH not in values}


def _hostname(documents: Documents) -> dict[str, Any]:
    main = documents.get(MAIN, {})
    auto = "stable" if get(main, "machine", "features", "stableHostname") else "talos-addr"
    values = documents.get("HostnameConfig") or {"hostname": get(main, *conversion.HOSTNAME), "auto": auto}
    return {"hostname": values["hostname"]} if values.get("hostname") else {"auto": values.get("auto")}


def _normalize_worker(result: Meaning) -> None:
    node = result["KubeNodeConfig"]
    result[BEHAVIOR]["managedTaints"] = sorted(node.get("taints") or ())
    for taint in (get(result, "KubeletConfig", "config") or {}).pop("registerWithTaints", None) or ():
        value = f"{get(taint, 'value') or ''}:{get(taint, 'effect')}"
        conversion.put_into(node, ("taints", get(taint, "key")), value)
    node["taints"] = {key: value.removeprefix(":") for key, value in (node.get("taints") or {}).items()}


def _normalize_control_plane(result: Meaning, documents: Documents) -> None:
    server, endpoint = result["KubeAPIServerConfig"], get(result, "KubeClusterConfig", "endpoint") or ""
    server["certExtraSANs"] = sorted({*(server.get("certExtraSANs") or ()), urlsplit(endpoint).hostname or ""})
    order = [title for title in result if kind_of(title) == "KubeAuthorizerConfig"]
    has_proxy = get(result, "KubeProxyConfig", "enabled") is not False
    result[BEHAVIOR] |= {"authorizerOrder": order, "kubeProxyConfigFile": has_proxy and "KubeProxyConfig" in documents}


def _complete_control_plane(result: Meaning, documents: Documents) -> None:
    """Add what Talos derives from the v1alpha1 fields of a control plane, and what documents state explicitly."""
    if "KubeNodeConfig" not in documents:
        node = result["KubeNodeConfig"]
        conversion.put_into(node, ("labels", conversion.CONTROL_PLANE_ROLE), "")
        taints = {conversion.CONTROL_PLANE_ROLE: "NoSchedule", **(node.get("taints") or {})}
        node["taints"] = {key: value for key, value in taints.items() if not isinstance(value, dict)}
    if "KubeServiceAccountConfig" not in documents:
        endpoint = get(result, "KubeClusterConfig", "endpoint") or ""
        conversion.put_into(result.setdefault("KubeServiceAccountConfig", {}), ("issuer", "issuerURL"), endpoint)
    result.setdefault("KubeCoreDNSConfig", {})


def _complete_api_server(result: Meaning, documents: Documents) -> None:
    server = result.setdefault("KubeAPIServerConfig", {})
    if not get(result, "KubeAuditPolicyConfig", "configuration"):
        result["KubeAuditPolicyConfig"] = {"configuration": AUDIT_POLICY}
    if "KubeAPIServerConfig" in documents:
        return
    server["startupProbes"] = False
    result["KubeAuthenticationConfig"] = {"configuration": _authentication(server)}
    authorizers = [(title, result.pop(title)) for title in list(result) if kind_of(title) == "KubeAuthorizerConfig"]
    for position, kind in enumerate(("Node", "RBAC")):
        if all(values.get("type") != kind for _, values in authorizers):
            authorizers.insert(position, (f"KubeAuthorizerConfig/{kind.lower()}", {"type": kind}))
    result.update(authorizers)


def _authentication(server: dict[str, Any]) -> dict[str, Any]:
    arguments = server["extraArgs"] = dict(server.get("extraArgs") or {})
    anonymous = {"enabled": arguments.pop("anonymous-auth", "") == "true"}
    jwt, used = jwt_authenticators(arguments)
    for flag in used:
        del arguments[flag]
    return {"anonymous": anonymous, "jwt": jwt}


def _encryption(cluster: dict[str, Any]) -> dict[str, Any]:
    providers = [
        {provider: {"keys": [{"name": name, "secret": secret}]}}
        for provider, name in (("secretbox", SECRETBOX_KEY), ("aescbc", "key1"))
        if (secret := cluster.pop(f"{provider}EncryptionSecret", ""))
    ]
    return encryption_config([*providers, {IDENTITY: {}}])


def _name_links_by_selector(result: Meaning) -> None:
    """Replace each alias with its selector, and drop the documents that only name a link."""
    aliases = [title for title in result if kind_of(title) == conversion.ALIAS_KIND]
    names = {
        title.partition("/")[2]: f"({_sorted_terms(get(result.pop(title), 'selector', 'match'))})" for title in aliases
    }
    for title in [title for title in result if kind_of(title) in LINK_KINDS]:
        values, (kind, _, name) = result.pop(title), title.partition("/")
        for key in values.keys() & {"parent", "link"}:
            values[key] = names.get(values[key], values[key])
        if "links" in values:
            values["links"] = [names.get(link, link) for link in values["links"]]
        for route in values.get("routes") or ():
            if route.get("gateway") and route.get("destination") in conversion.DEFAULT_DESTINATIONS:
                del route["destination"]
        if values or kind != "LinkConfig":
            conversion.put_into(result.setdefault(f"{kind}/{names.get(name, name)}", {}), (), values)


def _name_manifests_by_url(result: Meaning) -> None:
    for title in [title for title in result if kind_of(title) == "KubeExternalManifestConfig"]:
        values = result.pop(title)
        result[f"KubeExternalManifestConfig/{conversion.manifest_name(values.get('url', ''))}"] = values


def _normalize_mirrors(result: Meaning) -> None:
    for title in result:
        for endpoint in result[title].get("endpoints", ()) if kind_of(title) == "RegistryMirrorConfig" else ():
            endpoint.setdefault("overridePath", False)


def _normalize_disks(result: Meaning) -> None:
    if selector := get(result, "UnattendedInstallConfig", "provisioning", "diskSelector"):
        selector["match"] = _sorted_terms(selector.get("match"))
        provisioning = result["UnattendedInstallConfig"]["provisioning"]
        provisioning["wipe"] = bool(provisioning.get("wipe"))
    # EPHEMERAL is mounted securely as soon as it has a document, unless that says otherwise.
    is_secure = "VolumeConfig/EPHEMERAL" in result
    volume = result.setdefault("VolumeConfig/EPHEMERAL", {})
    volume["mount"] = {"secure": is_secure, **(volume.get("mount") or {})}


def _sorted_terms(expression: str | None) -> str:
    if not expression or "||" in expression or "?" in expression:
        return expression or ""
    return " && ".join(sorted(set(expression.split(" && ")) - {REAL_DISK_CEL}))


def _pruned(values: Mapping[str, Any]) -> dict[str, Any]:
    """Drop nulls and empty maps and lists, which Talos reads as omissions. The content of a list is kept."""
    pruned = {key: _pruned(value) if isinstance(value, dict) else value for key, value in values.items()}
    return {key: value for key, value in pruned.items() if value not in (None, {}, [])}


@dataclass(frozen=True)
class Difference:
    """A value whose meaning differs on some nodes. ``change`` has the values of the first one."""

    change: Change
    nodes: list[str] = field(default_factory=list)

    @property
    def path(self) -> str:
        """The document and the key, as the report shows them and ``--accept`` takes them."""
        return str(self.change.location)

    @property
    def default(self) -> NewDefault | None:
        """The contract's new default that explains the difference, if any."""
        return next((item for item in NEW_DEFAULTS if any(map(self._matches, item.paths))), None)

    @property
    def is_identity(self) -> bool:
        """Whether a name, a key or a certificate differs. Nobody can accept that."""
        return self.default is None and any(map(self._matches, _IDENTITY.split()))

    def _matches(self, pattern: str) -> bool:
        """Return whether the value is within ``FIELD``, ``DOCUMENT`` or ``DOCUMENT:KEY``."""
        document, _, keys = pattern.partition(":")
        if "." in document:
            document, keys = MAIN, document
        if document not in (self.change.document, kind_of(self.change.document)):
            return False
        return not keys or is_within(without_indexes(self.change.path), tuple(keys.split(".")))

    def is_within(self, path: str) -> bool:
        """Return whether the value is at or below a path that the user typed, or in a document with that title."""
        return self.path == path or self.path.startswith(tuple(path + separator for separator in ".:["))


def find_differences(old: Mapping[str, Meaning], new: Mapping[str, Meaning]) -> list[Difference]:
    """Return each value that differs, with its nodes. Every node of ``new`` must be in ``old``."""
    found: dict[tuple[ConfigPath, str], Difference] = {}
    for name in new:
        for change in compare(old[name], new[name]):
            if change.reordered and not change.path:
                continue  # the meaning has the order of documents as a value, where it matters
            if change.location.setting == ("cluster", "clusterName") and change.kind == "added":
                continue  # a worker's fields may omit the name, and the document requires it
            found.setdefault((change.location, change.kind), Difference(change)).nodes.append(name)
    return [*found.values()]
