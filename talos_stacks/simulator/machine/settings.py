"""Typed access to a validated machine configuration."""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from urllib.parse import urlsplit

from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, encryption_config
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.simulator.machine import links
from talos_stacks.simulator.machine.documents import Document, decode_ca, find_secrets, section
from talos_stacks.simulator.machine.pki import CertificateAuthority

_SERVICE_ACCOUNT = "KubeServiceAccountConfig"
_ETCD_CA = "EtcdCAConfig"
BOOT = 20.0  # from power-on until the Talos API serves
FIRMWARE = 10.0  # from a reboot to the next boot; a client that polls every second must notice the outage
INSTALL = 24.0  # writing the disk, after the pull of the installer
INSTALL_RETRY = 30.0  # between two unattended installations; Talos backs off exponentially
VOLUME = 5.0  # from a configuration until its user volumes are provisioned
VOLUME_RETRY = 30.0  # the retry ticker in Talos's volume_manager.go
UPGRADE = 30.0  # running the installer next to the running version
PULL = 6.0  # pulling an image
DIAL_TIMEOUT = 30.0  # until a connection to a silent registry fails
PULL_BACKOFF = 40.0  # between the kubelet's attempts to pull; the real pause doubles from 10 to 300 s
DOWNLOAD = 2.0  # downloading a manifest
FATAL = 10.0  # from a fatal error to the reboot
STOP = 4.0  # stopping pods and services before a reboot
POWER_OFF = 10.0  # from the end of the Talos API until the power is off; not measured on a real machine
CRI = 2.0  # until the container runtime is up
NETWORK = 2.0  # until a live network change is in the kernel; the longest seen on Talos 1.13.9
KUBELET = 3.0
LEASE_RENEWAL = 10.0  # a quarter of the kubelet's nodeLeaseDurationSeconds
NODE_GRACE_PERIOD = 50.0  # kube-controller-manager's --node-monitor-grace-period
API_SERVER = 8.0  # from a healthy etcd until the API server serves
STATIC_POD_POLL = 20.0  # until the kubelet sees a changed static pod
CERTIFICATES = 3.0  # reissuing the control plane certificates
FLAG_PARSING = 0.5  # until a component with a bad flag exits
RETRY = 3.0  # between two attempts of any retried operation


@dataclass(frozen=True, repr=False)
class Settings:
    """A parsed machine configuration, as the services use it. ``repr`` shows none of its contents."""

    documents: tuple[Document, ...]
    """The typed documents, and a v1alpha1 document that also has their settings as its fields."""
    written_v1alpha1: Document = field(default_factory=dict)
    """The v1alpha1 document as the configuration has it."""

    @cached_property
    def machine(self) -> Document:
        return section(self._v1alpha1.get("machine"))

    @cached_property
    def cluster(self) -> Document:
        return section(self._v1alpha1.get("cluster"))

    @property
    def complete(self) -> bool:
        """Whether the configuration has a v1alpha1 document, which a machine needs to boot."""
        return bool(self._v1alpha1)

    @cached_property
    def role(self) -> str:
        """``controlplane`` or ``worker``. Talos's deprecated ``init`` type counts as a control plane node."""
        kind = str(self.machine.get("type", "worker"))
        return "controlplane" if kind in ("controlplane", "init") else "worker"

    @property
    def is_control_plane(self) -> bool:
        return self.role == "controlplane"

    @property
    def has_workload_isolation(self) -> bool:
        """Whether CRI runs in the PID namespace of the service sandboxd."""
        return any(profile.get("workloadIsolation") for profile in self.kind("SecurityProfileConfig"))

    @cached_property
    def hostname(self) -> str | None:
        """The static hostname, from ``machine.network`` or a HostnameConfig document."""
        static = section(self.machine.get("network")).get("hostname")
        # A partial config, which maintenance mode accepts, has documents but no v1alpha1 fields.
        named = (document.get("hostname") for document in self.kind("HostnameConfig"))
        return next((str(name) for name in (static, *named) if name), None)

    @cached_property
    def os_ca(self) -> CertificateAuthority:
        return decode_ca(self.machine.get("ca"))

    @cached_property
    def accepted_cas(self) -> bytes:
        """All CAs that the Talos API trusts, for clients and for other nodes, in PEM."""
        return _ca_bundle(self.machine)

    @cached_property
    def etcd_ca(self) -> CertificateAuthority:
        """The etcd CA, which only control plane nodes have."""
        if issuing := section(self.document(_ETCD_CA).get("issuingCA")):
            return CertificateAuthority(str(issuing.get("cert") or "").encode(), str(issuing.get("key") or "").encode())
        return decode_ca(section(self.cluster.get("etcd")).get("ca"))

    @cached_property
    def accepted_etcd_cas(self) -> bytes:
        """All CAs that etcd and its clients trust, in PEM."""
        accepted = (str(ca).encode() for ca in self.document(_ETCD_CA).get("acceptedCAs") or ())
        return b"\n".join([self.etcd_ca.crt, *accepted])

    @cached_property
    def kubernetes_ca(self) -> CertificateAuthority:
        return decode_ca(self.cluster.get("ca"))

    @cached_property
    def accepted_kubernetes_cas(self) -> bytes:
        """All CAs that the Kubernetes API accepts clients from and that kubelets trust, in PEM."""
        return _ca_bundle(self.cluster)

    @cached_property
    def cluster_key(self) -> str:
        """A non-secret identifier of the cluster, derived from its discovery ID. A worker needs no cluster name."""
        cluster = str(self.cluster.get("id") or self.cluster_name)
        return f"cluster-{hashlib.sha256(cluster.encode()).hexdigest()[:16]}"

    @property
    def cluster_name(self) -> str:
        return str(self.cluster.get("clusterName") or "cluster")

    @property
    def token(self) -> str:
        """The token with which a worker requests its certificate from trustd."""
        return str(self.machine.get("token", ""))

    @cached_property
    def endpoint(self) -> tuple[str, int]:
        url = urlsplit(self.endpoint_url)
        return url.hostname or "", url.port or 443

    @property
    def endpoint_url(self) -> str:
        return str(section(self.cluster.get("controlPlane")).get("endpoint", ""))

    @cached_property
    def cert_sans(self) -> tuple[str, ...]:
        return tuple(str(name) for name in self.machine.get("certSANs") or ())

    @cached_property
    def api_sans(self) -> tuple[str, ...]:
        return tuple(str(name) for name in section(self.cluster.get("apiServer")).get("certSANs") or ())

    @property
    def installer(self) -> str:
        return str(section(self.machine.get("install")).get("image", ""))

    @cached_property
    def kubernetes_version(self) -> str:
        image = str(section(self.machine.get("kubelet")).get("image", ""))
        return ImageRef.parse(image).tag or "v1.36.2"

    def image(self, component: str) -> str:
        """Return the image of a Kubernetes component by its configuration key, such as ``apiServer``."""
        return str(self.component(component).get("image", ""))

    def component(self, key: str) -> Document:
        return section((self.machine if key == "kubelet" else self.cluster).get(key))

    @property
    def registers_node(self) -> bool:
        """Whether the kubelet creates a Node, and with it mirror pods."""
        return not self.component("kubelet").get("skipNodeRegistration")

    @property
    def discovery(self) -> bool:
        return bool(section(self.cluster.get("discovery")).get("enabled", False))

    @property
    def kube_prism(self) -> bool:
        """Whether KubePrism, the node-local load balancer for the API servers, is enabled."""
        return bool(section(section(self.machine.get("features")).get("kubePrism")).get("enabled", False))

    @property
    def kube_prism_port(self) -> int:
        return int(section(section(self.machine.get("features")).get("kubePrism")).get("port") or 7445)

    @property
    def talos_api_access(self) -> Document | None:
        """The roles and namespaces that ServiceAccounts of ``talos.dev`` may use. None if the feature is off."""
        feature = section(section(self.machine.get("features")).get("kubernetesTalosAPIAccess"))
        return feature if feature.get("enabled") else None

    @property
    def cni(self) -> str:
        """The name of the CNI plugin. With ``none``, Nodes stay NotReady until one is installed."""
        return str(section(section(self.cluster.get("network")).get("cni")).get("name", "flannel"))

    @property
    def dns_domain(self) -> str:
        return str(section(self.cluster.get("network")).get("dnsDomain") or "cluster.local")

    @property
    def node_cidr_masks(self) -> dict[str, int]:
        """The configured prefix length of a node's pod CIDR, by IP family: ``ipv4`` or ``ipv6``."""
        network = self.document("KubeNetworkConfig")
        sizes = {"ipv4": network.get("nodeCIDRMaskSizeIPv4"), "ipv6": network.get("nodeCIDRMaskSizeIPv6")}
        return {family: size for family, size in sizes.items() if size}

    @property
    def token_issuers(self) -> tuple[str, ...]:
        """The issuer of service account tokens, followed by the other issuers whose tokens are accepted."""
        issuer = section(self.document(_SERVICE_ACCOUNT).get("issuer")).get("issuerURL") or self.endpoint_url
        return (issuer, *self._accepted_tokens("issuers"))

    @property
    def token_audiences(self) -> tuple[str, ...]:
        """The audiences that the API server accepts in a service account token."""
        return self._accepted_tokens("audiences") or self.token_issuers[:1]

    @property
    def accepted_token_keys(self) -> tuple[str, ...]:
        """The public keys, in PEM, that verify service account tokens besides the issuer's key."""
        return self._accepted_tokens("publicKeys")

    @property
    def pod_subnets(self) -> tuple[str, ...]:
        return self._subnets("podSubnets") or ("10.244.0.0/16",)

    @property
    def service_subnets(self) -> tuple[str, ...]:
        return self._subnets("serviceSubnets") or ("10.96.0.0/12",)

    @property
    def external_cloud_provider(self) -> bool:
        """Whether a cloud controller manager initializes the Node."""
        return bool(section(self.cluster.get("externalCloudProvider")).get("enabled", False))

    @property
    def encryption(self) -> Document:
        """The API server's configuration for encryption at rest. Empty if nothing is encrypted."""
        for document in self.kind(ENCRYPTION_KIND):
            return section(document.get("config"))
        secret = self.cluster.get("secretboxEncryptionSecret")
        key = {"name": SECRETBOX_KEY, "secret": secret}
        return encryption_config([{"secretbox": {"keys": [key]}}, {IDENTITY: {}}]) if secret else {}

    @cached_property
    def vips(self) -> tuple[str, ...]:
        return links.vips(self.documents)

    @cached_property
    def addresses(self) -> tuple[str, ...]:
        return links.addresses(self.documents)

    def allows_anonymous(self, path: str) -> bool:
        """Return whether the API server takes a request for a path without credentials."""
        anonymous = section(section(self.document("KubeAuthenticationConfig").get("configuration")).get("anonymous"))
        paths = [condition.get("path") for condition in anonymous.get("conditions") or ()]
        return bool(anonymous.get("enabled")) and (not paths or path in paths)

    def kind(self, kind: str) -> Iterator[Document]:
        return (document for document in self.documents if document.get("kind") == kind)

    def document(self, kind: str) -> Document:
        return next(self.kind(kind), {})

    def secrets(self) -> tuple[str, ...]:
        """Return every value that must never appear in a log."""
        return tuple(find_secrets(self.documents))

    def _accepted_tokens(self, key: str) -> tuple[str, ...]:
        return tuple(section(self.document(_SERVICE_ACCOUNT).get("accepted")).get(key) or ())

    def _subnets(self, key: str) -> tuple[str, ...]:
        return tuple(map(str, section(self.cluster.get("network")).get(key) or ()))

    @cached_property
    def _v1alpha1(self) -> Document:
        return next((document for document in self.documents if "kind" not in document), {})


def _ca_bundle(config: Document) -> bytes:
    accepted = (decode_ca(entry).crt for entry in config.get("acceptedCAs") or ())
    return b"\n".join([decode_ca(config.get("ca")).crt, *accepted])
