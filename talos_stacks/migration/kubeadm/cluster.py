"""What the stack file says of the cluster itself: versions, endpoint, networks, names in certificates."""

from talos_stacks.compatibility import SUPPORT
from talos_stacks.findings import NOTHING
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, Transcript
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.migration.kubeadm.static_pods import StaticPod
from talos_stacks.versions import Contract, Version, read_version

_IN_FIELDS = Contract(1, 13)
"""The newest contract that takes the fields of which the patches are written."""
_PORT = "6443"
_LOCAL = ("127.0.0.1", "localhost")
_REGISTRY = "registry.k8s.io"
_SHAPES_KUBEADM = {
    ("featureGates",): "features of kubeadm itself",
    ("encryptionAlgorithm",): "how kubeadm makes keys",
    ("certificateValidityPeriod",): "Talos renews certificates by itself",
    ("caCertificateValidityPeriod",): "the CAs stay as they are",
    ("certificatesDir",): "Talos keeps the PKI in its configuration",
    ("apiServer", "timeoutForControlPlane"): "how long kubeadm waits",
    ("dns", "type"): "there is only CoreDNS",
    ("dns", "imageRepository"): "CoreDNS keeps its image while it stays as it is",
    ("dns", "imageTag"): "CoreDNS keeps its image while it stays as it is",
}


def cluster(existing: Existing, talos: Version, out: Transcript) -> None:
    """Write what the topology has places for."""
    given = existing.configuration
    out.stack["versions"] = {
        "talos": str(talos),
        "kubernetes": "",
        "contract": str(min(talos.contract, _IN_FIELDS)),
    }
    _version(existing, talos, out)
    endpoint(existing, out)
    _networks(existing, out)
    _certificate(existing, out)
    if given.image_repository != _REGISTRY:
        host, _, path = given.image_repository.partition("/")
        mirror = f"https://{host}/v2/{path}" if path else f"https://{host}"
        out.stack["network"]["registryMirrors"] = {_REGISTRY: [mirror]}
        out.carry(given.place("imageRepository"), given.image_repository, "network.registryMirrors of the stack file")
    for field, why in _SHAPES_KUBEADM.items():
        if given.has(*field):
            out.change(given.place(*field), NOTHING, f"is left out: {why}")


def api_servers(existing: Existing) -> dict[str, StaticPod]:
    """Return one for each tag that their images have."""
    return {pod.image.partition("@")[0].rpartition(":")[2]: pod for pod in existing.pods if pod.section == "apiServer"}


def _version(existing: Existing, talos: Version, out: Transcript) -> None:
    """Take the version that runs; the configuration may have a label such as stable-1.33."""
    given = existing.configuration
    place, text = given.place("kubernetesVersion"), given.kubernetes_version
    running = api_servers(existing)
    if len(running) > 1:
        message = "are the versions of the API servers"
        cure = "finish the upgrade with `kubeadm upgrade` first"
        out.refuse(next(iter(running.values())).place("image"), ", ".join(sorted(running)), message, cure)
        return
    version = next(filter(None, map(read_version, [*running, text])), None)
    if version is None:
        cure = "give the manifest of the API server too, whose image has the version"
        out.refuse(place, text or NOTHING, "is no version", cure)
        return
    support = SUPPORT.get(talos.contract)
    if support and not support.kubernetes_from <= version.contract <= support.kubernetes_to:
        message = f"does not run on Talos {talos}, which has {support.kubernetes_from} to {support.kubernetes_to}"
        out.refuse(place, version, message, "upgrade with kubeadm first, or name another Talos with --talos")
    out.stack["versions"]["kubernetes"] = str(version)
    out.carry(place, version, "versions.kubernetes of the stack file")


def endpoint(existing: Existing, out: Transcript) -> None:
    """Say where clients find the API, as a URL with its port."""
    given = existing.configuration
    place, text = given.place("controlPlaneEndpoint"), given.endpoint
    if not text:
        message = "is missing: clients know a single control plane, which is to go"
        cure = "put a load balancer or a name in front, set it here, and renew the certificates and kubeconfigs with it"
        out.refuse(place, NOTHING, message, cure)
        return
    host, colon, port = text.rpartition(":")
    if not colon or not port.isdecimal() or (text.count(":") > 1 and not host.endswith("]")):
        host, port = text, _port(existing)
    host = f"[{host}]" if ":" in host and not host.startswith("[") else host
    out.stack["endpoint"] = f"https://{host}:{port}"
    out.carry(place, text, "endpoint of the stack file")


def _port(existing: Existing) -> str:
    """Return the port that the API servers listen on."""
    addresses = (pod.address.rpartition(":")[2] for pod in existing.pods)
    return next(filter(None, addresses), _PORT)


def _networks(existing: Existing, out: Transcript) -> None:
    given = existing.configuration
    network = out.stack.setdefault("network", {})
    for field, key, text in (
        ("podSubnet", "podSubnets", given.pod_subnet),
        ("serviceSubnet", "serviceSubnets", given.service_subnet),
    ):
        place = given.place("networking", field)
        if text:
            network[key] = [each.strip() for each in text.split(",")]
            out.carry(place, text, f"network.{key} of the stack file")
        else:
            message = "is missing: the CNI alone knows the pods' network, and Talos gives each Node a part of it"
            cure = "set it to what the CNI uses, in ClusterConfiguration and in the manifests of the controller manager"
            out.refuse(place, NOTHING, message, cure)
    network["dnsDomain"] = given.dns_domain
    out.carry(given.place("networking", "dnsDomain"), given.dns_domain, "network.dnsDomain of the stack file")


def _certificate(existing: Existing, out: Transcript) -> None:
    """Name what kubeadm's certificate names, and the addresses of KubePrism; the topology takes no wildcards."""
    given = existing.configuration
    place = given.place("apiServer", "certSANs")
    names = dict.fromkeys([*_LOCAL, *given.cert_sans])
    wildcards = [name for name in names if name.startswith("*.")]
    out.stack.setdefault("apiServer", {})["certSANs"] = [name for name in names if name not in wildcards]
    if wildcards:
        out.patch(CONTROL_PLANES, ("cluster", "apiServer", "certSANs"), wildcards)
    if given.cert_sans:
        out.carry(place, ", ".join(given.cert_sans), "apiServer.certSANs of the stack file")
    out.change(place, ", ".join(_LOCAL), "are added: every node finds the API at its own port 7445 (KubePrism)")
