"""Check that Talos nodes can use the kubeadm API servers and join etcd, and that Talos supports their settings."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import ip_network
from typing import override

from cryptography import x509

from talos_stacks.findings import Finding, Location, Severity, format_path, join_names
from talos_stacks.machinery.releases.compatibility import ETCD, etcd_join_error
from talos_stacks.machinery.releases.talos_features import SAFE_LEARNERS, can_lose_learner_promotion
from talos_stacks.machinery.releases.versions import Contract, Version, image_version
from talos_stacks.migration.kubeadm import encryption
from talos_stacks.migration.kubeadm.cluster import LOCAL_NAMES, api_servers_by_tag, convert_endpoint, endpoint_url
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.control_plane import (
    check_etcd_servers,
    convert_api_server,
    convert_control_plane,
    reject_external_etcd,
)
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects
from talos_stacks.migration.kubeadm.objects import CERTIFICATE, normalize_subnet, parse_version
from talos_stacks.migration.kubeadm.preflight.cluster import InspectedMachine, PreflightCluster
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.kubeadm.static_pods import StaticPod

_API_SERVER_SAN = "kubernetes.default.svc"
"""A SAN that only API server certificates have."""
_RENEW_HINT = (
    "add both to apiServer.certSANs in the ConfigMap kubeadm-config; then, on each control plane node, move away"
    " pki/apiserver.crt and .key, and run `kubeadm init phase certs apiserver --config` with it; the API server"
    " loads the new files without a restart"
)
_KEYS_HINT = (
    "keep its keys out of the project: pass it to `talos-stacks kubeadm transcribe`, store the stack secrets that its"
    " report names, then waive this"
)
_PROVIDE_HINT = "pass /etc/kubernetes/pki/apiserver.crt from each of these nodes"
_ETCD_PORT = "2379"
_LAST_WITH_V2 = Contract(3, 5)
_UPGRADE_HINT = (
    "upgrade one member at a time to the latest patch release, by changing its image in"
    " /etc/kubernetes/manifests/etcd.yaml and etcd.local.imageTag"
)
_MANIFESTS_HINT = "pass /etc/kubernetes/manifests from each control plane node, or --kubeconfig"
_CLEAN = "No custom content found"
_CUSTOM = "custom content"


@dataclass(frozen=True)
class _Certificate:
    location: Location
    names: frozenset[str]

    @property
    def missing(self) -> str:
        return join_names(name for name in LOCAL_NAMES if name not in self.names)


def check_certificates(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find API server certificates that fail through KubePrism, which nodes reach at 127.0.0.1 or localhost."""
    provided = _provided_certificates(cluster)
    for certificate in provided:
        if certificate.missing:
            message = f"the API server's certificate lacks {certificate.missing}"
            yield blocker(certificate.location, message, _RENEW_HINT, _owner(cluster, certificate))
    names = frozenset[str]().union(*(certificate.names for certificate in provided))
    unchecked = [machine for machine in cluster.control_planes if not {machine.name, machine.address} & names]
    if unchecked or not provided:
        yield _check_cert_sans(cluster, unchecked)


def _check_cert_sans(cluster: PreflightCluster, unchecked: list[InspectedMachine]) -> Finding:
    """Fall back on ``certSANs``. kubeadm adds the local names to a certificate only if they are listed there."""
    config = cluster.configuration
    location, owners = config.location("apiServer", "certSANs"), join_names(unchecked) or "the control plane nodes"
    missing = join_names(name for name in LOCAL_NAMES if name not in config.cert_sans)
    if missing:
        return blocker(location, f"lacks {missing}, and so does the certificate of {owners}", _RENEW_HINT)
    message = f"includes 127.0.0.1 and localhost, but the certificate of {owners} may predate them"
    return unknown(location, message, _PROVIDE_HINT)


def _provided_certificates(cluster: PreflightCluster) -> list[_Certificate]:
    """Return the certificates that were served or passed as files, and those in the evidence of the other machines.

    Evidence is usually collected before the certificates are renewed.
    """
    current = list(_parse_certificates((item.location(), str(item.value["text"])) for item in cluster.all(CERTIFICATE)))
    owners = {_owner(cluster, certificate) for certificate in current} - {""}
    collected = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        if machine.name not in owners and evidence and evidence.value.get("certificate"):
            collected.append((evidence.location("certificate"), str(evidence.value["certificate"])))
    return [*current, *_parse_certificates(collected)]


def _parse_certificates(texts: Iterable[tuple[Location, str]]) -> Iterator[_Certificate]:
    for location, text in texts:
        try:
            parsed = x509.load_pem_x509_certificate(text.encode())
            names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except ValueError, x509.ExtensionNotFound:
            continue
        sans = {*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))}
        if _API_SERVER_SAN in sans:
            yield _Certificate(location, frozenset(sans))


def _owner(cluster: PreflightCluster, certificate: _Certificate) -> str:
    return next((node.name for node in cluster.control_planes if {node.name, node.address} & certificate.names), "")


def check_encryption_keys(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find encryption at rest that the Talos API servers cannot decrypt."""
    for argument in cluster.arguments("apiServer").get("encryption-provider-config", ()):
        out = ConversionBuilder({})
        encryption.convert(cluster, argument, cluster.plan.talos, out)
        for finding in out.unsupported:
            if cluster.first("EncryptionConfiguration"):
                yield finding
            elif cluster.plan.topology:
                yield replace(finding, hint=_KEYS_HINT, severity=Severity.UNKNOWN)
            else:
                yield replace(finding, severity=Severity.UNKNOWN)


def check_stacked_etcd(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find etcd members that are not at an API server's address, which is the only place where Talos looks."""
    out = ConversionBuilder({})
    reject_external_etcd(cluster, out)
    for argument in cluster.arguments("apiServer").get("etcd-servers", ()):
        check_etcd_servers(argument, out)
    yield from (blocker(finding.location, finding.message, finding.hint) for finding in out.unsupported)
    expected = {f"https://{pod.address.rpartition(':')[0]}:{_ETCD_PORT}" for pod in cluster.pods if pod.address}
    for pod in _members(cluster):
        advertised = ",".join(pod.arguments.get("advertise-client-urls", ()))
        if expected and advertised and not expected & set(advertised.split(",")):
            message = (
                f"{advertised} is not an API server's address with port {_ETCD_PORT}, where Talos looks for members"
            )
            yield blocker(
                pod.location("--advertise-client-urls"), message, "make etcd listen on and advertise that address"
            )


def check_etcd_versions(cluster: PreflightCluster) -> Iterator[Finding]:
    talos = cluster.plan.talos
    joining = ETCD.get(talos.contract)
    if joining is None:
        message = f"the etcd version of Talos {talos} is unknown"
        yield unknown(cluster.configuration.location(), message, "choose another version with --talos")
        return
    if can_lose_learner_promotion(talos):
        message = f"Talos {talos} has an etcd version that can lose a learner's promotion"
        yield blocker(INPUT, message, f"use {SAFE_LEARNERS} or newer")
    if not cluster.configuration.external_etcd and len(_members(cluster)) < max(1, len(cluster.control_planes)):
        yield unknown(INPUT, "the etcd manifests of some control plane nodes were not provided", _MANIFESTS_HINT)
    for location, image in _images(cluster):
        running = image_version(image)
        if running is None:
            hint = "use a version tag in the manifest, or check `etcdctl endpoint status` and waive this"
            yield unknown(location, "the image tag does not show the etcd version", hint)
        elif why := etcd_join_error(running, joining):
            hint = (
                _UPGRADE_HINT
                if joining >= running.contract and joining.minor <= running.minor + 1
                else _version_gap_hint(running)
            )
            yield blocker(location, f"etcd {joining} of Talos {talos} {why}", hint)


def _version_gap_hint(running: Version) -> str:
    minors = (running.contract, Contract(running.major, running.minor + 1))
    compatible = [str(talos) for talos, etcd in ETCD.items() if etcd in minors]
    if not compatible:
        return "upgrade Kubernetes with kubeadm first"
    return f"migrate to Talos {join_names(compatible, conjunction='or')} first"


def check_v2_data(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find custom data in etcd's v2 store, which keeps etcd 3.6 from starting."""
    joining = ETCD.get(cluster.plan.talos.contract)
    if joining is None or joining <= _LAST_WITH_V2:
        return
    running = {image_version(pod.image) for pod in _members(cluster)}
    if running and all(version and version.contract > _LAST_WITH_V2 for version in running):
        return
    for pod in _members(cluster):
        enabled = [
            *pod.arguments.get("enable-v2", ()),
            *(variable.value for variable in pod.variables if variable.name == "ETCD_ENABLE_V2"),
        ]
        if "true" in enabled:
            message = "etcd's v2 API is enabled, but etcd 3.6 does not have it"
            yield blocker(pod.location("--enable-v2"), message, "migrate its clients to the v3 API, then disable it")
    yield from _check_v2_evidence(cluster)


def _check_v2_evidence(cluster: PreflightCluster) -> Iterator[Finding]:
    unchecked = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        output = str(evidence.value.get("v2store", "")) if evidence else ""
        if evidence and _CLEAN not in output and _CUSTOM in output:
            hint = "remove it as described in etcd's 3.6 upgrade guide"
            message = "etcd has custom data in its v2 store, so etcd 3.6 would not start"
            yield blocker(evidence.location("v2store"), message, hint, machine.name)
        elif _CLEAN not in output:
            unchecked.append(str(machine))
    if unchecked or not cluster.control_planes:
        message = f"etcd's v2 store was not checked on {join_names(unchecked) or 'any control plane node'}"
        hint = "pass evidence from those nodes (docs/reference/cli-migrate.md#talos-stacks-kubeadm-preflight)"
        yield unknown(INPUT, message, hint)


def _members(cluster: PreflightCluster) -> list[StaticPod]:
    return [pod for pod in cluster.pods if pod.section == "etcd"]


def _images(cluster: PreflightCluster) -> list[tuple[Location, str]]:
    """Return the members' images. Without manifests, use the tag in the ClusterConfiguration."""
    config, path = cluster.configuration, ("etcd", "local", "imageTag")
    configured = [(config.location(*path), f":{config.value(*path)}")] if config.has(*path) else []
    return [(pod.location("image"), pod.image) for pod in _members(cluster)] or configured


class _WithoutFiles(SourceCluster):
    """Skips the files that flags refer to. Only `transcribe` checks them: one holds keys, and none is in the API."""

    @override
    def document(self, kind: str, argument: Argument, name: str, out: ConversionBuilder) -> None:
        return None


def convert_settings(cluster: PreflightCluster) -> ConversionBuilder:
    """Convert the control plane's settings for the Talos version that the preflight checks."""
    return convert_running_settings(cluster, cluster.plan.talos)


def convert_running_settings(cluster: SourceCluster, talos: Version) -> ConversionBuilder:
    """Convert the control plane's settings from the ClusterConfiguration and the provided static pods."""
    existing = _WithoutFiles([*cluster.all("ClusterConfiguration"), *cluster.all("Pod"), *cluster.all("Node")])
    out = ConversionBuilder({})
    out.stack["versions"] = {"talos": str(talos)}
    convert_endpoint(existing, out)
    convert_api_server(existing, talos, out)
    convert_control_plane(existing, out)
    return out


def check_supported_settings(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find unsupported settings. Each is waived by the name that `transcribe` uses for it."""
    etcd_locations = [finding.location for finding in check_stacked_etcd(cluster)]
    for finding in convert_settings(cluster).unsupported:
        if finding.check == "controlPlaneEndpoint" and _replaces_endpoint(cluster):
            continue
        if finding.location not in etcd_locations:
            about = finding.check or format_path(finding.location.path)
            hint = f"{finding.hint} (object: {about})" if finding.check else finding.hint
            yield Finding(finding.location, finding.message, hint, value=finding.value, subject=about)


def check_kubernetes_version(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a minor version that differs from the stack's. Both would share one etcd without a proper upgrade."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    desired = topology.versions.kubernetes
    by_tag = {tag: pod.location("image") for tag, pod in api_servers_by_tag(cluster).items()}
    for text, location in (by_tag or {config.kubernetes_version: config.location("kubernetesVersion")}).items():
        if (actual := parse_version(text)) and actual.contract != desired.contract:
            message = f"the cluster runs {actual}, but the Talos nodes would get {desired}"
            hint = "set versions.kubernetes to the running version, and upgrade after the migration"
            if len(kubeadm_node_objects(cluster)) < len(cluster.all("Node")):
                hint = (
                    "the nodes that have joined keep their version until the migration ends, so go back or waive this"
                )
            yield blocker(location, message, hint, str(actual))


def check_networks(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find networks, a DNS domain or an endpoint that differ from the stack's, which would split the cluster."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    network, stack_url = topology.network, replace(topology.endpoint, given="").url
    url = convert_settings(cluster).stack.get("endpoint", stack_url)
    if _replaces_endpoint(cluster):
        url = endpoint_url(cluster)  # even if it is unsupported, so that the waiver matches a finding
    for path, actual, key, desired in (
        (("networking", "podSubnet"), config.pod_subnet, "network.podSubnets", network.pod_subnets),
        (("networking", "serviceSubnet"), config.service_subnet, "network.serviceSubnets", network.service_subnets),
        (("networking", "dnsDomain"), config.dns_domain, "network.dnsDomain", (network.dns_domain,)),
        (("controlPlaneEndpoint",), url, "endpoint", (stack_url,)),
    ):
        if [*map(canonical, actual.split(","))] != [*map(str, desired)]:
            current = f"the cluster uses {actual}" if actual else "is missing"
            message = f"{current}, but the Talos nodes would get {','.join(map(str, desired))}"
            hint = f"set this and {key} to the value that the cluster uses, or waive this (object: {path[-1]})"
            yield blocker(config.location(*path), message, hint, path[-1])


def required_arguments(cluster: PreflightCluster) -> Iterator[tuple[str, str]]:
    """Yield the component and name of each flag that the Talos control plane nodes also need."""
    for section, values in convert_settings(cluster).patches[CONTROL_PLANES]["cluster"].items():
        yield from ((section, name) for name in values.get("extraArgs", ()))
    if "oidc-issuer-url" in cluster.arguments("apiServer"):
        yield "apiServer", "oidc-issuer-url"


def _replaces_endpoint(cluster: PreflightCluster) -> bool:
    """Return whether the stack has another endpoint than the cluster, and waives that difference."""
    topology = cluster.plan.topology
    if topology is None or topology.kubeadm is None or not cluster.configuration.endpoint:
        return False
    is_waived = any(name in topology.kubeadm.waived for name in ("networks", "networks@controlPlaneEndpoint"))
    return is_waived and canonical(endpoint_url(cluster)) != replace(topology.endpoint, given="").url


def canonical(text: str) -> str:
    """Return a subnet, a domain or a URL as a topology spells it."""
    with suppress(ValueError):
        return str(ip_network(normalize_subnet(text)))
    return text.lower()
