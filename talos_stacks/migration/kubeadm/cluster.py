"""Convert cluster-wide settings to stack file keys: versions, endpoint, networks and certificate SANs."""

from ipaddress import ip_address
from urllib.parse import SplitResult, urlsplit

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import NOTHING
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.talos_features import LAST_V1ALPHA1_CONTRACT
from talos_stacks.machinery.releases.versions import ImageRef, Version
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder
from talos_stacks.migration.kubeadm.nodes import control_plane_addresses
from talos_stacks.migration.kubeadm.objects import normalize_subnet, parse_version
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.kubeadm.static_pods import StaticPod
from talos_stacks.topology.addresses import is_unassignable

_PORT = str(KUBERNETES_API_PORT)
LOCAL_NAMES = ("127.0.0.1", "localhost")
_KUBESPRAY_NAME = "lb-apiserver.kubernetes.local"
_REGISTRY = "registry.k8s.io"
_DROPPED_FIELDS = {
    ("featureGates",): "these gates affect only kubeadm",
    ("encryptionAlgorithm",): "it affects only the keys that kubeadm generates",
    ("certificateValidityPeriod",): "Talos renews certificates automatically",
    ("caCertificateValidityPeriod",): "the existing CAs are kept",
    ("certificatesDir",): "Talos keeps the PKI in the machine config",
    ("apiServer", "timeoutForControlPlane"): "it is a timeout of kubeadm itself",
    ("dns", "type"): "CoreDNS is the only type",
    ("dns", "imageRepository"): "CoreDNS keeps its image until Talos manages it",
    ("dns", "imageTag"): "CoreDNS keeps its image until Talos manages it",
}


def convert_cluster(existing: SourceCluster, talos: Version, out: ConversionBuilder) -> None:
    config = existing.configuration
    out.stack["versions"] = {
        "talos": str(talos),
        "kubernetes": "",
        "contract": str(min(talos.contract, LAST_V1ALPHA1_CONTRACT)),
    }
    _convert_version(existing, talos, out)
    convert_endpoint(existing, out)
    _convert_bind_port(existing, out)
    _convert_networks(existing, out)
    _convert_cert_sans(existing, out)
    if config.image_repository != _REGISTRY:
        host, _, path = config.image_repository.partition("/")
        mirror = f"https://{host}/v2/{path}" if path else f"https://{host}"
        out.stack["network"]["registryMirrors"] = {_REGISTRY: [mirror]}
        out.carry(
            config.location("imageRepository"), config.image_repository, "network.registryMirrors in the stack file"
        )
    for field, why in _DROPPED_FIELDS.items():
        if config.has(*field):
            out.change(config.location(*field), NOTHING, f"dropped because {why}")
    for location in config.ignored_fields:
        out.change(location, NOTHING, "dropped because it is not a known kubeadm field")


def api_servers_by_tag(existing: SourceCluster) -> dict[str, StaticPod]:
    """Return one API server pod per image tag, keyed by tag."""
    return {ImageRef.parse(pod.image).tag: pod for pod in existing.pods if pod.section == "apiServer"}


def _convert_version(existing: SourceCluster, talos: Version, out: ConversionBuilder) -> None:
    """Use the running version, because the ClusterConfiguration may have a label such as stable-1.33."""
    config = existing.configuration
    location, text = config.location("kubernetesVersion"), config.kubernetes_version
    running = api_servers_by_tag(existing)
    if len(running) > 1:
        message = "are different API server versions"
        hint = "finish the upgrade with `kubeadm upgrade` first"
        out.reject(next(iter(running.values())).location("image"), ", ".join(sorted(running)), message, hint)
        return
    text = next(filter(parse_version, running), text)
    version = parse_version(text)
    if version is None:
        hint = "set the running version, or also pass the API server's manifest, whose image tag has the version"
        out.reject(location, text or NOTHING, "is not a version", hint)
        return
    support = SUPPORT.get(talos.contract)
    if support and not support.can_run(version):
        supported = support.kubernetes_range
        message = f"is not supported by Talos {talos}, which runs {supported}"
        out.reject(location, version, message, "upgrade with kubeadm first, or choose another version with --talos")
    out.stack["versions"]["kubernetes"] = str(version)
    if text.endswith(str(version).removeprefix("v")):
        out.carry(location, version, "versions.kubernetes in the stack file")
    else:
        out.change(location, text, f"Talos nodes run the upstream release {version}")


def convert_endpoint(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Convert ``controlPlaneEndpoint`` to a URL with an explicit port."""
    config = existing.configuration
    location, text = config.location("controlPlaneEndpoint"), config.endpoint
    if not text:
        message = "is missing, so clients use a single control plane node that will be removed"
        out.reject(location, NOTHING, message, _endpoint_hint(existing))
        return
    host = config.endpoint_host
    if _is_single_machine(host, existing):
        message = "is served only by kubeadm machines, so it stops working when they are removed"
        out.reject(location, text, message, _endpoint_hint(existing), "controlPlaneEndpoint")
        return
    if host == _KUBESPRAY_NAME:
        why = "Kubespray puts this name in /etc/hosts; Talos nodes need it in DNS or in a StaticHostConfig"
        out.change(location, text, why)
    out.stack["endpoint"] = endpoint_url(existing)
    out.carry(location, text, "endpoint in the stack file")


def supported_endpoint(existing: SourceCluster) -> SplitResult | None:
    """Return the URL that both kubeadm and Talos nodes reach, or None if the cluster has none."""
    out = ConversionBuilder({})
    convert_endpoint(existing, out)
    return urlsplit(str(out.stack["endpoint"])) if "endpoint" in out.stack else None


def endpoint_url(existing: SourceCluster) -> str:
    """Return ``controlPlaneEndpoint``, which must be set, as a URL with an explicit port."""
    config = existing.configuration
    host = f"[{config.endpoint_host}]" if ":" in config.endpoint_host else config.endpoint_host
    return f"https://{host}:{config.endpoint_port or _api_server_port(existing)}"


def is_loopback(host: str) -> bool:
    """Return whether a name or an address always means the local machine."""
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def _is_single_machine(host: str, existing: SourceCluster) -> bool:
    return is_loopback(host) or host in control_plane_addresses(existing)


def _endpoint_hint(existing: SourceCluster) -> str:
    if existing.configuration.is_from_kubespray:
        return (
            "put a load balancer or VIP in front of the API servers, set it as Kubespray's loadbalancer_apiserver, and"
            " run upgrade-cluster.yml (docs/how-to/migrate-from-kubeadm.md#kubespray)"
        )
    return "set it to a load balancer or DNS name, then renew the certificates and kubeconfigs"


def _api_server_port(existing: SourceCluster) -> str:
    addresses = (pod.address.rpartition(":")[2] for pod in existing.pods)
    return next(filter(None, addresses), str(_bind_port(existing) or _PORT))


def _bind_port(existing: SourceCluster) -> object:
    init = existing.first("InitConfiguration")
    return get(init.value, "localAPIEndpoint", "bindPort") if init else None


def _convert_bind_port(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Keep the port from `kubeadm init`. A manifest or a flag takes precedence, and is converted with the flags."""
    init, port = existing.first("InitConfiguration"), _bind_port(existing)
    has_flag = any(flag.name == "secure-port" for flag in existing.configuration.components["apiServer"].arguments)
    if init and port and str(port) != _PORT and not has_flag and not api_servers_by_tag(existing):
        path = ("cluster", "controlPlane", "localAPIServerPort")
        out.copy(init.location("localAPIEndpoint", "bindPort"), port, CONTROL_PLANES, path, port)


def _convert_networks(existing: SourceCluster, out: ConversionBuilder) -> None:
    config = existing.configuration
    network = out.stack.setdefault("network", {})
    for field, key, text in (
        ("podSubnet", "podSubnets", config.pod_subnet),
        ("serviceSubnet", "serviceSubnets", config.service_subnet),
    ):
        location = config.location("networking", field)
        if text:
            network[key] = [normalize_subnet(subnet) for subnet in text.split(",")]
            out.carry(location, text, f"network.{key} in the stack file")
        else:
            message = "is missing, but Talos needs it to allocate a pod CIDR to each Node"
            hint = "set it to the CNI's pod network in the ClusterConfiguration and the controller manager's manifests"
            out.reject(location, NOTHING, message, hint)
    network["dnsDomain"] = config.dns_domain
    out.carry(config.location("networking", "dnsDomain"), config.dns_domain, "network.dnsDomain in the stack file")


def _convert_cert_sans(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Keep kubeadm's SANs and add KubePrism's. Wildcards go into a patch, because the stack file rejects them."""
    config = existing.configuration
    location = config.location("apiServer", "certSANs")
    unusable = [name for name in config.cert_sans if _is_unusable_address(name)]
    if unusable:
        out.change(location, ", ".join(unusable), "dropped because no node can have such an address")
    names = dict.fromkeys(name for name in (*LOCAL_NAMES, *config.cert_sans) if name not in unusable)
    wildcards = [name for name in names if name.startswith("*.")]
    out.stack.setdefault("apiServer", {})["certSANs"] = [name for name in names if name not in wildcards]
    if wildcards:
        out.patch(CONTROL_PLANES, ("cluster", "apiServer", "certSANs"), wildcards)
    if config.cert_sans:
        out.carry(location, ", ".join(config.cert_sans), "apiServer.certSANs in the stack file")
    out.change(
        location, ", ".join(LOCAL_NAMES), "added because each node reaches the API at its local port 7445 (KubePrism)"
    )


def _is_unusable_address(name: str) -> bool:
    try:
        return is_unassignable(ip_address(name))
    except ValueError:
        return False
