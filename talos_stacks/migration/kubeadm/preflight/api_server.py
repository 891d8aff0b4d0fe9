"""kubeadm's API servers, as Talos's machines will need them: their certificates, and what they encrypt."""

from collections.abc import Iterator
from dataclasses import dataclass

from cryptography import x509

from talos_stacks.findings import Place
from talos_stacks.migration.kubeadm import encryption
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.objects import CERTIFICATE
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Machine
from talos_stacks.migration.kubeadm.preflight.report import Problem, Severity, stops, unknown

_LOCAL = ("127.0.0.1", "localhost")
_OWN_NAME = "kubernetes.default.svc"
"""What each certificate of an API server has, and no other."""
_RENEW = (
    "add both to apiServer.certSANs of the ConfigMap kubeadm-config; then on each control plane move"
    " pki/apiserver.crt and .key away, run `kubeadm init phase certs apiserver --config` with it, and restart the pod"
)
_SHOW = "hand in the file /etc/kubernetes/pki/apiserver.crt of it"


@dataclass(frozen=True)
class _Certificate:
    """The names and addresses of one, and where it is from."""

    place: Place
    names: frozenset[str]

    @property
    def missing(self) -> str:
        return " and ".join(name for name in _LOCAL if name not in self.names)


def certificates(cluster: Cluster) -> Iterator[Problem]:
    """Find API servers that KubePrism cannot be trusted to reach: each node asks at its own 127.0.0.1 or localhost."""
    found = list(_read(cluster))
    for each in found:
        if each.missing:
            yield stops(
                each.place, f"the API server's certificate has no {each.missing}", _RENEW, _owner(cluster, each)
            )
    shown = frozenset[str]().union(*(each.names for each in found))
    unseen = [each for each in cluster.control_planes if not {each.name, each.address} & shown]
    if not unseen and found:
        return
    yield _by_configuration(cluster, unseen)


def _by_configuration(cluster: Cluster, unseen: list[Machine]) -> Problem:
    """Go by the names that are to be in certificates: without them there, kubeadm has made none with them."""
    given = cluster.configuration
    place, of_whom = given.place("apiServer", "certSANs"), ", ".join(map(str, unseen)) or "the control planes"
    missing = " and ".join(name for name in _LOCAL if name not in given.cert_sans)
    if missing:
        return stops(place, f"has no {missing}, so that the certificate of {of_whom} has none either", _RENEW)
    message = f"has 127.0.0.1 and localhost, but the certificate of {of_whom} may be older"
    return unknown(place, message, _SHOW)


def _read(cluster: Cluster) -> Iterator[_Certificate]:
    """Yield the API servers' own among what was handed in, and what machines say."""
    texts = [(each.place(), str(each.value["text"])) for each in cluster.all(CERTIFICATE)]
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        if evidence and evidence.value.get("certificate"):
            texts.append((evidence.place("certificate"), str(evidence.value["certificate"])))
    for place, text in texts:
        try:
            found = x509.load_pem_x509_certificate(text.encode())
            names = found.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (ValueError, x509.ExtensionNotFound):
            continue
        said = {*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))}
        if _OWN_NAME in said:
            yield _Certificate(place, frozenset(said))


def _owner(cluster: Cluster, certificate: _Certificate) -> str:
    return next((each.name for each in cluster.control_planes if {each.name, each.address} & certificate.names), "")


def encryption_keys(cluster: Cluster) -> Iterator[Problem]:
    """Find encryption at rest that Talos's API servers cannot read."""
    for argument in cluster.arguments("apiServer").get("encryption-provider-config", ()):
        out = Transcript({})
        encryption.carry(cluster, argument, cluster.plan.talos, out)
        severity = Severity.STOP if cluster.one("EncryptionConfiguration") else Severity.UNKNOWN
        yield from (Problem(severity, finding) for finding in out.refused)
