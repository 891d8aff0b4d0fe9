"""Check that Talos nodes can use the kubeadm API servers: certificate SANs and encryption at rest."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from cryptography import x509

from talos_stacks.findings import Finding, Location, Severity, join_names
from talos_stacks.migration.kubeadm import encryption
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import CERTIFICATE
from talos_stacks.migration.kubeadm.preflight.cluster import InspectedMachine, PreflightCluster
from talos_stacks.migration.kubeadm.preflight.report import blocker, unknown

_LOCAL = ("127.0.0.1", "localhost")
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


@dataclass(frozen=True)
class _Certificate:
    """The SANs of a certificate, and its location in the input."""

    location: Location
    names: frozenset[str]

    @property
    def missing(self) -> str:
        return join_names(name for name in _LOCAL if name not in self.names)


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
    missing = join_names(name for name in _LOCAL if name not in config.cert_sans)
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
    """Yield the API server certificates among these PEM texts."""
    for location, text in texts:
        try:
            parsed = x509.load_pem_x509_certificate(text.encode())
            names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (ValueError, x509.ExtensionNotFound):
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
