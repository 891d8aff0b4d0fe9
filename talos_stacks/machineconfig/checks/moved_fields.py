"""What to write instead of each v1alpha1 field that contract v1.14 does not allow, and the other way round."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial

from talos_stacks.findings import format_path, join_names
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.checks.network import TRUE_WORDS
from talos_stacks.machineconfig.documents import Entry
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS
from talos_stacks.machinery.checks.conflicts import conflicting_fields
from talos_stacks.machinery.fields import FIELD_MAPPINGS, Path, v1alpha1_field_of

Advice = str | Callable[[Entry], str]
"""A hint, or a function that derives it from the field's value."""

MOVED = tuple(
    move
    for move in FIELD_MAPPINGS
    if any(move.field[: len(prefix)] == prefix for prefix in conflicting_fields(move.kind))
)
"""Fields that conflict with their replacement document."""


def _by_path(table: Mapping[str, Advice]) -> dict[Path, Advice]:
    return {tuple(field.split(".")): advice for field, advice in table.items()}


def _switch(if_true: str, if_false: str) -> Advice:
    return lambda entry: if_true if entry.text.lower() in TRUE_WORDS else if_false


def _stack_key(key: str) -> str:
    return f"remove it, and set {key} in the stack file"


def _stack_flag(key: str, *, is_inverted: bool = False) -> Advice:
    values = ("false", "true") if is_inverted else ("true", "false")
    return _switch(*(_stack_key(f"{key}: {value}") for value in values))


def _disables(kind: str) -> Advice:
    return _switch(f"use enabled: false in a {kind}", f"use enabled: true in a {kind}")


def _cni(name: Entry) -> str:
    return _stack_key(f"network.cni: {'flannel' if name.text == 'flannel' else 'none'}")


def _arguments(kind: str, exceptions: Mapping[str, str], arguments: Entry) -> str:
    """Return the hint for extraArgs. ``exceptions`` has the replacement for the arguments with each prefix."""
    replaced: dict[str, list[str]] = {}
    for name in (str(argument.path[-1]) for argument in arguments.keys):
        replacement = next((text for prefix, text in exceptions.items() if name.startswith(prefix)), "")
        replaced.setdefault(replacement, []).append(name)
    hints = [f"use {text} for {join_names(names)}" for text, names in replaced.items() if text]
    if "" in replaced or not hints:
        hints.append(f"use extraArgs in a {kind}{' for the rest' if hints else ''}")
    return "; ".join(hints)


def _api_server_arguments(arguments: Entry) -> str:
    document = "configuration in a KubeAuthenticationConfig"
    exceptions = dict.fromkeys(("anonymous-auth", "authentication-config"), document)
    # A patch replaces the whole configuration, including the issuer from the stack file.
    exceptions["oidc-"] = document if any(map(arguments.get, exceptions)) else "apiServer.oidc in the stack file"
    return _arguments("KubeAPIServerConfig", exceptions | {"authorization-": "a KubeAuthorizerConfig"}, arguments)


def _interfaces(interfaces: Entry) -> str:
    kinds = dict.fromkeys(kind for interface in interfaces.items for kind in _documents_of(interface))
    return f"use {join_names([f'a {kind}' for kind in kinds or ('LinkConfig',)])}"


def _documents_of(interface: Entry) -> Iterator[str]:
    """Yield the kinds of the documents that together replace one entry of machine.network.interfaces."""
    if interface.get("deviceSelector") or interface.get("bond", "deviceSelectors"):
        yield "LinkAliasConfig"
    yield next((kind for key, kind in KIND_BY_INTERFACE_KEY.items() if _is_on(interface.get(key))), "LinkConfig")
    for link in (interface, *interface.items_at("vlans")):
        if link is not interface:
            yield "VLANConfig"
        if _is_on(link.get("dhcp")):
            ipv4 = link.get("dhcpOptions", "ipv4")
            yield from ("DHCPv4Config",) if ipv4 is None or _is_on(ipv4) else ()
            yield from ("DHCPv6Config",) if _is_on(link.get("dhcpOptions", "ipv6")) else ()
        if link.get("vip"):
            yield "HCloudVIPConfig" if link.get("vip", "hcloud") else "Layer2VIPConfig"


def _is_on(entry: Entry | None) -> bool:
    return entry is not None and (bool(entry.keys) or entry.text.lower() in TRUE_WORDS)


_STACK_KEYS = {
    "cluster.clusterName": "name",
    "cluster.controlPlane.endpoint": "endpoint",
    **{f"cluster.network.{key}": f"network.{key}" for key in ("dnsDomain", "podSubnets", "serviceSubnets")},
    **dict.fromkeys(("machine.install.disk", "machine.install.diskSelector"), "the node's installDisk"),
    "machine.install.image": "the node's image under images",
}
REPLACED: dict[Path, Advice] = {
    **{move.field: f"use {format_path(move.key)} in a {move.kind}" for move in MOVED},
    **{move.field: "remove it" for move in MOVED if move.field[:2] in MACHINE_SECRET_PATHS},
    **_by_path({field: _stack_key(key) for field, key in _STACK_KEYS.items()}),
    **_by_path(
        {
            "cluster.acceptedCAs": "use acceptedCAs in a KubeAPIServerCAConfig, with each certificate as PEM text",
            "cluster.apiServer.admissionControl": "use a KubeAdmissionControlConfig for each plugin",
            "cluster.apiServer.authorizationConfig": "use a KubeAuthorizerConfig for each authorizer",
            "cluster.apiServer.extraArgs": _api_server_arguments,
            "cluster.controllerManager.extraArgs": partial(
                _arguments,
                "KubeControllerManagerConfig",
                {"node-cidr-mask-size": "nodeCIDRMaskSizeIPv4 or nodeCIDRMaskSizeIPv6 in a KubeNetworkConfig"},
            ),
            "cluster.coreDNS.disabled": _disables("KubeCoreDNSConfig"),
            "cluster.discovery.enabled": _stack_flag("network.discovery"),
            "cluster.network.cni.name": _cni,
            "cluster.proxy.disabled": _stack_flag("network.kubeProxy", is_inverted=True),
            "cluster.proxy.extraArgs": "use config in a KubeProxyConfig, because kube-proxy then ignores most flags",
            "machine.features.kubePrism.enabled": _switch(
                "remove it", "remove it, and delete the KubePrismConfig with $patch: delete"
            ),
            "machine.install.wipe": (
                "use provisioning.wipe in an UnattendedInstallConfig, and repeat the selector beside it:"
                " diskSelector: { match: {{ facts.install_expression | flow }} }"
            ),
            "machine.kubelet.credentialProviderConfig": "use configuration in a KubeCredentialProviderConfig",
            "machine.network.interfaces": _interfaces,
            "machine.network.nameservers": _stack_key("network.nameservers"),
            "machine.network.searchDomains": "use searchDomains.domains in a ResolverConfig",
        }
    ),
}
"""The fields that no patch may set."""
REMOVED: dict[Path, Advice] = {
    ("machine", "kubelet", "extraMounts"): "remove it: the kubelet already sees everything under /var/mnt",
    **{("cluster", section, "extraVolumes"): "remove it: extra volumes are not supported" for section in COMPONENTS},
}
"""The fields that no patch may set, and that have no replacement."""
CONFLICTING: dict[Path, Advice] = _by_path(
    {
        "cluster.aescbcEncryptionSecret": "remove it, once all Secrets have been rewritten with the secretbox key",
        "cluster.allowSchedulingOnControlPlanes": _stack_flag("allowSchedulingOnControlPlanes"),
        "cluster.allowSchedulingOnMasters": _stack_flag("allowSchedulingOnControlPlanes"),
        "cluster.apiServer.disablePodSecurityPolicy": "remove it",
        "cluster.discovery.registries.kubernetes": "remove it: only the discovery service is supported",
        "cluster.discovery.registries.service.disabled": _stack_flag("network.discovery", is_inverted=True),
        "cluster.discovery.registries.service.endpoint": "use endpoint in a DiscoveryServiceConfig named default",
        "cluster.network.cni.flannel.extraArgs": "use extraArgs in a KubeFlannelCNIConfig",
        "cluster.network.cni.flannel.kubeNetworkPoliciesEnabled": (
            "use kubeNetworkPoliciesEnabled in a KubeFlannelCNIConfig"
        ),
        "cluster.network.cni.urls": "use a KubeExternalManifestConfig for each URL",
        "machine.controlPlane.controllerManager.disabled": _disables("KubeControllerManagerConfig"),
        "machine.controlPlane.scheduler.disabled": _disables("KubeSchedulerConfig"),
        "machine.features.hostDNS": "use hostDNS in a ResolverConfig",
        "machine.install.bootloader": "remove it",
        "machine.install.extensions": _stack_key("the extensions of the node's image under images"),
        "machine.install.grubUseUKICmdline": "remove it",
        "machine.install.legacyBIOSSupport": "remove it",
        "machine.kubelet.defaultRuntimeSeccompProfileEnabled": (
            "use defaultRuntimeSeccompProfileEnabled in a KubeletConfig"
        ),
        "machine.kubelet.disableManifestsDirectory": "remove it, and use a KubeStaticPodConfig for each static pod",
        "machine.network.disableSearchDomain": _switch("use searchDomains.disableDefault in a ResolverConfig", ""),
    }
)
"""The fields that Talos rejects unless a patch deletes the generated documents that they conflict with."""


def hint_for(advice: Advice, entry: Entry) -> str:
    """Return the hint for a field's value, or "" if that value is allowed."""
    return advice if isinstance(advice, str) else advice(entry)


def hint_for_older_contract(kind: str, entry: Entry) -> str:
    """Return what to write instead of a document's key up to contract v1.13, or "" if no field corresponds to it."""
    field = v1alpha1_field_of(kind, entry.path)
    if field is None:
        return ""
    name, is_on = format_path(field), entry.text.lower() in TRUE_WORDS
    if name in _STACK_KEYS:
        return _stack_key(_STACK_KEYS[name])
    if field[:2] in MACHINE_SECRET_PATHS or kind == "KubeFlannelCNIConfig":
        return "remove it"
    return {
        "cluster.acceptedCAs": f"use {name}, with each certificate in base64 as crt",
        "cluster.coreDNS.disabled": f"use {name}: {str(not is_on).lower()}",
        "cluster.discovery.enabled": "use cluster.discovery.registries.service.endpoint",
        "cluster.proxy.disabled": _stack_key(f"network.kubeProxy: {str(is_on).lower()}"),
    }.get(name, f"use {name}")
