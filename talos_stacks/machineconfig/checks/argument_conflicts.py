"""Check settings that are valid alone, against each other and the arguments and defaults that Talos adds.

Sources: controllers/k8s and system/services/etcd.go of Talos 1.10 to 1.14, and each component's own validation.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Network, IPv6Network
from itertools import takewhile

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.addresses import parse_address, parse_network
from talos_stacks.machineconfig.checks.arguments import is_enabled
from talos_stacks.machineconfig.checks.file_syntax import IMAGES_PLUGIN, containerd_settings
from talos_stacks.machineconfig.contracts.arguments import DEFAULT_MASKS, MASK_FLAGS, MASK_KEYS, MAX_MASK_GAP
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import format_config_path
from talos_stacks.machinery.component_arguments import Setting, settings_of
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.machinery.releases.compatibility import ETCD
from talos_stacks.machinery.releases.talos_features import manages_etcd_feature_gates, sets_node_cidr_masks
from talos_stacks.machinery.releases.versions import Contract, image_version
from talos_stacks.machinery.values import get

_ARGUMENTS = ("cluster", "controllerManager", "extraArgs")
FALSE_WORDS = ("false", "f", "0")
_ALLOCATE = "allocate-node-cidrs"
"""The argument that enables per-node CIDRs. Some CNIs turn it off and allocate pod addresses themselves."""
_MASK_FLAG = "node-cidr-mask-size"
_LENGTHS = frozenset(map(str, range(33)))
_MAX_PODS = ("machine", "kubelet", "extraConfig", "maxPods")
_PODS = ("cluster", "network", "podSubnets")
_ETCD, _API_SERVER, _CONTROLLER_MANAGER, _SCHEDULER, _PROXY = (
    ("cluster", name, "extraArgs") for name in ("etcd", "apiServer", "controllerManager", "scheduler", "proxy")
)
_KUBELET, _KUBELET_CONFIG = (("machine", "kubelet", key) for key in ("extraArgs", "extraConfig"))
_ETCD_WITH_GATES = Contract(3, 6)
_EXPERIMENTAL_FLAGS = {
    "InitialCorruptCheck": "experimental-initial-corrupt-check",
    "CompactHashCheck": "experimental-compact-hash-check-enabled",
}
"""The etcd feature gates that Talos enables with their older flags up to 1.13."""
_SIGNERS = ("kubelet-serving", "kubelet-client", "kube-apiserver-client", "legacy-unknown")
_SHUTDOWN_DEFAULTS = {"shutdownGracePeriod": "30s", "shutdownGracePeriodCriticalPods": "10s"}
_KERNEL_DEFAULTS = {
    "kernel.keys.root_maxbytes": "25000000",
    "kernel.keys.root_maxkeys": "1000000",
    "kernel.panic": "10",
    "kernel.panic_on_oops": "1",
    "vm.overcommit_memory": "1",
    "vm.panic_on_oom": "0",
}
"""The sysctls that the kubelet requires with protectKernelDefaults."""
_CLIENT_SETTINGS = {"kube-api-qps": "qps", "kube-api-burst": "burst", "kube-api-content-type": "contentType"}


def check_node_cidr_mask(final: FinalConfig) -> Iterator[Finding]:
    """Reject a pod subnet or node CIDR mask size that cannot give every node its own pod CIDR."""
    arguments, networks = _cidr_arguments(final), _networks(final)
    if not final.node.is_controlplane or arguments.get(_ALLOCATE, "").lower() in FALSE_WORDS:
        return
    nodes = len(final.topology.nodes)
    gaps = {4: MAX_MASK_GAP, 6: MAX_MASK_GAP}
    if final.topology.is_imported:  # kube-controller-manager limits only IPv6, and Talos only a KubeNetworkConfig
        gaps[4] = 32
    for flag in (_MASK_FLAG, *MASK_FLAGS.values()):
        if flag in arguments:
            value, path = arguments[flag], (*_ARGUMENTS, flag)
            for message, hint in _mask_problems(flag, value, networks, nodes, gaps):
                yield final.finding(f"{flag} {value or '(empty)'} {message}", hint, path=path, value=value)
    if _MASK_FLAG in arguments:
        return
    for index, network in enumerate(final.topology.network.pod_subnets):
        if MASK_FLAGS[network.version] not in arguments:
            mask = _default_mask(final, network.version)
            alternative = f", or set {format_config_path(*_mask_location(final, network.version))}"
            for message, hint in _default_mask_problems(network, mask, nodes, gaps[network.version]):
                yield Finding.at(("network", "podSubnets", index), str(network), message, hint + alternative)


def check_max_pods(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a control plane node's IPv4 pod CIDR has fewer addresses than the kubelet's maxPods."""
    arguments, max_pods = _cidr_arguments(final), final.find(*_MAX_PODS) or 110
    mask = next(
        (arguments[flag] for flag in (MASK_FLAGS[4], _MASK_FLAG) if flag in arguments), str(_default_mask(final, 4))
    )
    has_ipv4 = any(subnet.version == 4 for subnet in final.topology.network.pod_subnets)
    if not (has_ipv4 and final.node.is_controlplane and isinstance(max_pods, int) and mask in _LENGTHS):
        return
    if arguments.get(_ALLOCATE, "").lower() in FALSE_WORDS:
        return
    free = max(2 ** (32 - int(mask)) - 3, 0)  # minus the network, bridge and broadcast addresses
    if max_pods > free:
        message = f"allows {max_pods} pods per node, but a /{mask} node CIDR has only {free} addresses"
        limit, mask_location = final.locate(_MAX_PODS), _mask_location(final, 4)
        hint = f"set {format_config_path(*limit)} to {free} or less, or lower {format_config_path(*mask_location)}"
        title, path = limit if final.find(*_MAX_PODS) else mask_location
        yield final.finding(message, hint, title=title, path=path)


def _mask_location(final: FinalConfig, version: int) -> tuple[str, Path]:
    """Return the document and path that set the prefix length of a node CIDR, or where a patch would set it."""
    for flag in (MASK_FLAGS[version], _MASK_FLAG):
        if flag in _cidr_arguments(final):
            return final.locate((*_ARGUMENTS, flag))
    if final.configuration.of_kind("KubeNetworkConfig"):
        return "KubeNetworkConfig", (MASK_KEYS[version],)
    return final.locate((*_ARGUMENTS, MASK_FLAGS[version]))


def _cidr_arguments(final: FinalConfig) -> dict[str, str]:
    """Return the kube-controller-manager arguments. If an argument is repeated, the last value wins."""
    arguments = final.find(*_ARGUMENTS) or {}
    return {flag: str(value[-1] if isinstance(value, list) and value else value) for flag, value in arguments.items()}


def _default_mask(final: FinalConfig, version: int) -> int:
    masks = final.all_at(MASK_KEYS[version], kinds=("KubeNetworkConfig",))
    return next((int(mask) for _, _, mask in masks if mask), DEFAULT_MASKS[version])


def _default_mask_problems(
    network: IPv4Network | IPv6Network, mask: int, nodes: int, max_gap: int
) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint if a pod subnet does not work with the default node CIDR mask."""
    bits = mask - network.prefixlen
    if bits > max_gap:
        yield ("is too large for kube-controller-manager", f"use a prefix length of /{mask - max_gap} or longer")
    elif bits < 0 or 2**bits < nodes:
        hint = f"use a prefix length of /{mask - (nodes - 1).bit_length()} or shorter"
        yield f"is too small to give each of {nodes} nodes a /{mask}", hint


def _mask_problems(
    flag: str, value: str, networks: dict[int, IPv4Network | IPv6Network], nodes: int, gaps: dict[int, int]
) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint if a node CIDR mask argument is invalid."""
    if flag == _MASK_FLAG and len(networks) > 1:
        yield "is not allowed with dual-stack pod subnets", f"use {' and '.join(MASK_FLAGS.values())} instead"
        return
    version = next((family for family, name in MASK_FLAGS.items() if name == flag), next(iter(networks), 4))
    network = networks.get(version)
    if network is None:
        yield f"is for IPv{version}, but there is no IPv{version} pod subnet", "remove it"
        return
    longest, bits = network.max_prefixlen, (nodes - 1).bit_length()
    smallest, largest = network.prefixlen + bits, min(longest, network.prefixlen + gaps[version])
    hint = f"use a value from {smallest} to {largest}" if smallest <= largest else "use a larger pod subnet"
    if not (value.isascii() and value.isdigit()) or int(value) > longest:
        yield f"is not a valid IPv{version} prefix length", hint
    elif int(value) < network.prefixlen:
        yield f"makes node CIDRs larger than the pod subnet {network}", hint
    elif int(value) - network.prefixlen > gaps[version]:
        gap = int(value) - network.prefixlen
        message = f"is {gap} bits longer than the prefix of the pod subnet {network}, and the limit is {gaps[version]}"
        yield message, hint
    elif int(value) < smallest:
        count = 2 ** (int(value) - network.prefixlen)
        yield f"leaves room in {network} for only {count} of {nodes} nodes", hint


def _networks(final: FinalConfig) -> dict[int, IPv4Network | IPv6Network]:
    networks: dict[int, IPv4Network | IPv6Network] = {}
    for subnet in final.find(*_PODS) or ():
        if network := parse_network(subnet):
            networks.setdefault(network.version, network)
    return networks


@dataclass(frozen=True)
class _Conflict:
    """A setting of the user, and the one of Talos that it conflicts with."""

    path: Path
    other: str
    hint: str = "remove it"
    setting: str = ""
    """The part of the value that conflicts, if not the whole key."""
    title: str = ""
    deleted: str = ""


def check_conflicting_arguments(final: FinalConfig) -> Iterator[Finding]:
    """Reject an argument or setting that conflicts with one that the node's Talos version sets."""
    for component, conflicts in (
        ("etcd", _etcd),
        ("kube-apiserver", _api_server),
        ("kube-controller-manager", _controller_manager),
        ("kube-proxy", _proxy),
        ("kubelet", _kubelet),
        ("containerd", _containerd),
    ):
        for conflict in conflicts(final) if component == "containerd" or is_enabled(final, component) else ():
            setting, talos = conflict.setting or str(conflict.path[-1]), final.talos
            message = f"{component} will not start: {setting} conflicts with {conflict.other}, which Talos {talos} sets"
            finding = final.finding(message, conflict.hint, title=conflict.title, path=conflict.path)
            if conflict.deleted and (cause := final.finding("", "", title=conflict.deleted).location).file:
                finding = replace(finding, location=replace(finding.location, file=cause.file, line=cause.line))
            yield finding


def check_listen_addresses(final: FinalConfig) -> Iterator[Finding]:
    """Reject a component that listens on the address of another machine."""
    if not final.node.is_controlplane:
        return
    etcd, api_server = _arguments(final, _ETCD), _arguments(final, _API_SERVER)
    listeners = [("kube-apiserver", (*_API_SERVER, "bind-address"), api_server.get("bind-address", ""))]
    for name in ("listen-metrics-urls", "listen-client-http-urls"):
        urls = etcd.get(name, "").split(",")
        listeners += (("etcd", (*_ETCD, name), url.partition("://")[2].rpartition(":")[0]) for url in urls)
    topology = final.topology
    for component, path, host in listeners:
        address = parse_address(host.strip("[]"))
        if address is None or address in final.node.every_address:
            continue
        owners = [node.name for node in topology.nodes if address in node.every_address]
        owners += [old.name for old in (topology.kubeadm.nodes if topology.kubeadm else ()) if old.address == address]
        if owners:
            message = f"{component} will not start: {path[-1]} has the address of {owners[0]}"
            yield final.finding(message, "use {{ node.address }} or 0.0.0.0", path=path)


def check_overridden_arguments(final: FinalConfig) -> Iterator[Finding]:
    """Warn about an argument that does not have its effect, because one that Talos sets takes precedence."""
    if not final.node.is_controlplane:
        return
    modes = _arguments(final, _API_SERVER).get("authorization-mode", "").split(",")
    has_document = any(final.configuration.of_kind("KubeAPIServerConfig"))  # in which Talos rejects the argument
    if not has_document and "RBAC" in modes and {*takewhile(lambda mode: mode != "RBAC", modes)} - {"Node"}:
        message = "Talos puts Node and RBAC first in authorization-mode, and the first authorizer that decides wins"
        hint = "list the authorizers in cluster.apiServer.authorizationConfig instead"
        yield final.finding(message, hint, path=(*_API_SERVER, "authorization-mode"))
    for name in sorted(_arguments(final, _SCHEDULER).keys() & _CLIENT_SETTINGS.keys()):
        message = f"kube-scheduler ignores {name}, because Talos gives it a config file"
        hint = f"set clientConnection.{_CLIENT_SETTINGS[name]} in the scheduler's config instead"
        yield final.finding(message, hint, path=(*_SCHEDULER, name))


def _arguments(final: FinalConfig, path: tuple[str, ...]) -> dict[str, str]:
    """Return a component's extraArgs. The values of a repeated argument are joined with commas."""
    return {
        name: (",".join(map(str, value)) if isinstance(value, list) else str(value)).replace(" ", "")
        for name, value in (final.find(*path) or {}).items()
    }


def _disabled_gates(final: FinalConfig, component: str, arguments: Mapping[str, str]) -> dict[str, Setting]:
    """Return the feature gates that are turned off, except the locked ones, which unknown-argument reports."""
    minor = final.topology.versions.kubernetes.contract
    settings = settings_of(component, arguments, final.find(*_KUBELET_CONFIG) if component == "kubelet" else None)
    return {gate.name: gate for gate in settings if gate.value == "false" and not gate.conflicting_lock(minor)}


def _etcd(final: FinalConfig) -> Iterator[_Conflict]:
    arguments, talos = _arguments(final, _ETCD), final.talos
    if not arguments:
        return
    if arguments.get("config-file"):
        yield _Conflict((*_ETCD, "config-file"), "all of its arguments")
    yield from _etcd_listeners(final, arguments)
    image = image_version(final.find("cluster", "etcd", "image") or "")
    yield from _etcd_tls(final, arguments)
    if manages_etcd_feature_gates(talos):
        return
    if (image.contract if image else ETCD[talos.contract]) >= _ETCD_WITH_GATES:
        if (name := "watch-progress-notify-interval") in arguments:
            yield _Conflict((*_ETCD, name), f"experimental-{name}")
        for gate in settings_of("etcd", arguments):
            if gate.name in _EXPERIMENTAL_FLAGS:
                yield _Conflict((*_ETCD, gate.flag), _EXPERIMENTAL_FLAGS[gate.name], setting=gate.name)


def _etcd_tls(final: FinalConfig, arguments: Mapping[str, str]) -> Iterator[_Conflict]:
    if not manages_etcd_feature_gates(final.talos):
        if "cipher-suites" in arguments:
            yield _Conflict((*_ETCD, "cipher-suites"), "the variable ETCD_CIPHER_SUITES")
        return
    if arguments.get("cipher-suites"):
        hint = "remove it: the cipher suites of TLS 1.3 cannot be chosen"
        yield _Conflict((*_ETCD, "cipher-suites"), "tls-min-version=TLS1.3", hint)
    if arguments.get("tls-max-version") == "TLS1.2":
        yield _Conflict((*_ETCD, "tls-max-version"), "tls-min-version=TLS1.3")


def _etcd_listeners(final: FinalConfig, arguments: Mapping[str, str]) -> Iterator[_Conflict]:
    has_http_port = manages_etcd_feature_gates(final.configuration.release)
    for url in arguments.get(name := "listen-metrics-urls", "").split(","):
        host, _, port = url.partition("://")[2].rpartition(":")
        is_taken = port in ("2379", "2380") or (port == "2383" and has_http_port)
        address = parse_address(host.strip("[]"))
        if is_taken and address and (address.is_unspecified or address == final.node.address):
            yield _Conflict((*_ETCD, name), f"a listener on port {port}", "use another port, such as 2381")


def _api_server(final: FinalConfig) -> Iterator[_Conflict]:
    arguments = _arguments(final, _API_SERVER)
    if "NodeRestriction" in arguments.get(name := "disable-admission-plugins", "").split(","):
        yield _Conflict((*_API_SERVER, name), "enable-admission-plugins=NodeRestriction", "keep that plugin enabled")
    if arguments.get(name := "admission-control"):
        yield _Conflict((*_API_SERVER, name), "enable-admission-plugins", "use enable-admission-plugins instead")
    if arguments.get(name := "service-account-signing-endpoint"):
        yield _Conflict((*_API_SERVER, name), "service-account-signing-key-file")
    uses_documents = any(final.configuration.of_kind("KubeAPIServerConfig"))
    uses_modes = any(name.startswith(("authorization-mode", "authorization-webhook-")) for name in arguments)
    for name, mode in (("authorization-webhook-config-file", "Webhook"), ("authorization-policy-file", "ABAC")):
        is_missing = arguments.get(name) and mode not in arguments.get("authorization-mode", "").split(",")
        if is_missing and uses_modes and not uses_documents:  # Talos rejects these arguments in the document
            yield _Conflict((*_API_SERVER, name), "authorization-mode=Node,RBAC", f"add authorization-mode: {mode}")
    has_anonymous = any(final.all_at("configuration", "anonymous", kinds=("KubeAuthenticationConfig",)))
    needed = {
        "StructuredAuthorizationConfiguration": not uses_modes and "authorization-config",
        "StructuredAuthenticationConfiguration": uses_documents and "authentication-config",
        "AnonymousAuthConfigurableEndpoints": has_anonymous and "authentication-config",
    }
    for name, gate in _disabled_gates(final, "kube-apiserver", arguments).items():
        if argument := needed.get(name):
            yield _Conflict((*_API_SERVER, gate.flag), argument, setting=f"{name}=false")
    if uses_documents and not any(final.configuration.of_kind("KubeAuthenticationConfig")):
        kind, hint = "KubeAuthenticationConfig", "keep that document"
        setting = f"the deletion of {kind}"
        yield _Conflict((), "authentication-config", hint, setting=setting, title="KubeAPIServerConfig", deleted=kind)


def _controller_manager(final: FinalConfig) -> Iterator[_Conflict]:
    arguments, subnets = _arguments(final, _CONTROLLER_MANAGER), final.topology.network.pod_subnets
    for name in (f"cluster-signing-{signer}-{part}-file" for signer in _SIGNERS for part in ("cert", "key")):
        if arguments.get(name):
            yield _Conflict((*_CONTROLLER_MANAGER, name), "cluster-signing-cert-file")
    allocates = arguments.get("allocate-node-cidrs", "").lower() not in FALSE_WORDS and not (
        {"-nodeipam", "-node-ipam-controller"} & {*arguments.get("controllers", "").split(",")}
    )
    is_set = sets_node_cidr_masks(final.talos) and len(subnets) == 1  # else see node-mask
    if (name := "node-cidr-mask-size") in arguments and allocates and is_set:
        other = f"{name}-ipv{subnets[0].version}"
        yield _Conflict((*_CONTROLLER_MANAGER, name), other, f"rename it to {other}")


def _proxy(final: FinalConfig) -> Iterator[_Conflict]:
    if "config" in _arguments(final, _PROXY) and any(final.configuration.of_kind("KubeProxyConfig")):
        yield _Conflict((*_PROXY, "config"), "its own config file", "put the settings under config in the document")


def _kubelet(final: FinalConfig) -> Iterator[_Conflict]:
    arguments = _arguments(final, _KUBELET)
    yield from _shutdown_periods(final, arguments)
    if arguments.get("protect-kernel-defaults", "").lower() in FALSE_WORDS:
        return
    for name, value in (final.find("machine", "sysctls") or {}).items():
        required = _KERNEL_DEFAULTS.get(name.replace("/", "."))
        if required and str(value).strip() != required:
            hint = f'use "{required}", or add protect-kernel-defaults: "false" to the extraArgs of the kubelet'
            yield _Conflict(("machine", "sysctls", name), "protectKernelDefaults", hint)


def _shutdown_periods(final: FinalConfig, arguments: Mapping[str, str]) -> Iterator[_Conflict]:
    config = final.find(*_KUBELET_CONFIG) or {}
    defaults = [f"{name}: {value}" for name, value in _SHUTDOWN_DEFAULTS.items() if name not in config]
    if not defaults:
        return
    total, critical = (parse_go_duration(str(config.get(*default))) for default in _SHUTDOWN_DEFAULTS.items())
    both = " and ".join(_SHUTDOWN_DEFAULTS)
    if total is not None and critical is not None and critical > total:
        name = next(name for name in _SHUTDOWN_DEFAULTS if name in config)
        yield _Conflict((*_KUBELET_CONFIG, name), defaults[0], f"set both {both}, the first at least as long")
    elif config.get(name := "shutdownGracePeriodByPodPriority"):
        yield _Conflict((*_KUBELET_CONFIG, name), defaults[0], f"set {both} to 0s")
    elif gate := _disabled_gates(final, "kubelet", arguments).get("GracefulNodeShutdown"):
        path = (*_KUBELET, gate.flag) if gate.flag else (*_KUBELET_CONFIG, "featureGates", gate.name)
        yield _Conflict(path, defaults[0], f"set {both} to 0s", f"{gate.name}=false")


def _containerd(final: FinalConfig) -> Iterator[_Conflict]:
    for title, path, settings in containerd_settings(final):
        registry = get(settings, "plugins", IMAGES_PLUGIN, "registry")
        if get(registry, "mirrors") and get(registry, "config_path") != "":
            hint = "use network.registryMirrors in the stack file instead"
            yield _Conflict(path, "registry.config_path", hint, "registry.mirrors", title)
