"""The small parts of a topology: versions, secrets, images, API server, kubelet, rollout, firewall, waivers."""

from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from talos_stacks.compatibility import ENCRYPTION_IN_STEPS
from talos_stacks.topology.model import Model, refuse
from talos_stacks.topology.types import (
    AgeRecipient,
    AnyAddress,
    AnyNetwork,
    CertificateName,
    ContractValue,
    Flag,
    Https,
    Name,
    OneOrMany,
    SnapshotPlace,
    Text,
    VersionValue,
    Whole,
    distinct,
    sorted_tuple,
)

Architecture = Literal["amd64", "arm64"]


class Versions(Model):
    """What runs, and what the configuration is written for."""

    talos: VersionValue = Field(examples=["v1.13.9"])
    """The Talos release that runs: boot image and installer. An image can name a newer one for its nodes."""
    kubernetes: VersionValue = Field(examples=["v1.36.2"])
    """The Kubernetes release that runs."""
    contract: ContractValue = Field(examples=["v1.13"])
    """The Talos minor version the cluster was created with. It stays what it was; changing it changes defaults."""

    @property
    def encryption_in_steps(self) -> bool:
        """Whether API servers can read Secrets with a key before they write with it."""
        return self.talos.contract >= ENCRYPTION_IN_STEPS

    @property
    def plain(self) -> str:
        """What `apiServer.encryption` is beside API servers that have no key."""
        return "reads" if self.encryption_in_steps else "none"


class Rotations(Model):
    """How often each of these was rotated. One more is a rotation, which the next up carries out."""

    talos: Annotated[Whole, Field(ge=0)] = 0
    """The CA of the Talos API: of the machines and of who may call them."""
    kubernetes: Annotated[Whole, Field(ge=0)] = 0
    """The CA of Kubernetes: of its API servers, kubelets and administrators."""
    token: Annotated[Whole, Field(ge=0)] = 0
    """The bootstrap token, with which new machines join."""

    def __bool__(self) -> bool:
        """Whether anything was ever rotated."""
        return bool(self.talos or self.kubernetes or self.token)


class Secrets(Model):
    """Where the cluster's machine secrets come from, once. The secrets themselves are in Pulumi's state only."""

    generate: Flag = False
    """Make new ones with the cluster."""
    import_from: Text | None = None
    """A secrets.yaml, the PKI directory of a kubeadm cluster, or machineSecrets, a secret of this stack. Read once."""
    rotations: Rotations = Rotations()
    """What was rotated since; talos-stacks rotate-ca and rotate-token count on."""


class Overlay(Model):
    """What a single-board computer needs to boot, as the Image Factory has it."""

    image: Text = Field(examples=["siderolabs/sbc-raspberrypi"])
    """The overlay's image."""
    name: Text = Field(examples=["rpi_generic"])
    """Which of its boards."""
    options: dict[Text, Any] = Field(default_factory=dict)
    """Options of that board."""


class Image(Model):
    """What is built into a boot image and an installer: one schematic of the Image Factory."""

    talos: VersionValue | None = Field(default=None, examples=["v1.13.10"])
    """A newer Talos release than that of the other nodes, to try it on these first."""
    architecture: Architecture | None = None
    """The processors of its nodes, where they are not those of the cluster."""
    overlay: Overlay | None = None
    """What boards need that do not boot by themselves."""
    extensions: Annotated[tuple[Text, ...], AfterValidator(distinct), AfterValidator(sorted_tuple)] = ()
    """System extensions, such as siderolabs/qemu-guest-agent. Kept sorted: the schematic's id depends on it."""
    extra_kernel_args: Annotated[tuple[Text, ...], AfterValidator(distinct)] = ()
    """Kernel arguments. They belong here only, never in a patch."""
    secure_boot: Flag = False
    """Whether image and installer are the signed ones."""

    def has(self, extension: str) -> bool:
        """Whether an extension is built in; ``qemu-guest-agent`` means ``siderolabs/qemu-guest-agent``."""
        return any(extension in (name, name.removeprefix("siderolabs/")) for name in self.extensions)


def _not_of_kubernetes(prefix: str) -> str:
    if prefix.startswith("system:"):
        refuse("makes names of the provider those of Kubernetes itself, such as system:masters", "take another one")
    return prefix


_Prefix = Annotated[Text, AfterValidator(_not_of_kubernetes)]


class Oidc(Model):
    """Who may log in to the API server with tokens of an OpenID Connect provider."""

    issuer: Https = Field(examples=["https://login.example.net"])
    """The provider's URL, as it is in the tokens."""
    client_id: Text = Field(examples=["kubernetes"])
    """The client the tokens are for."""
    username_claim: Text | None = None
    """The claim with the user's name; Kubernetes's default is sub."""
    username_prefix: _Prefix | None = None
    """Put before every user's name; - for nothing."""
    groups_claim: Text | None = None
    """The claim with the user's groups."""
    groups_prefix: _Prefix | None = None
    """Put before every group's name."""


class ApiServer(Model):
    """Settings of kube-apiserver."""

    cert_sans: Annotated[tuple[CertificateName, ...], AfterValidator(distinct)] = Field(default=(), alias="certSANs")
    """More names and addresses for its certificate; endpoint, VIP and the nodes' addresses are there anyway."""
    load_balancers: Annotated[tuple[AnyAddress, ...], AfterValidator(distinct)] = ()
    """Addresses of the load balancer that the endpoint's name leads to: into its certificate, through the firewall."""
    oidc: Oidc | None = None
    """Log-in with tokens of an OpenID Connect provider."""
    encryption: Literal["none", "reads", "writes"] | None = None
    """Encryption of Secrets in etcd: none; reads what is encrypted and encrypts nothing, from Talos 1.14 on; or writes,
    which encrypts and still reads what is not. Left out it is as Talos generates it, for a cluster that began so."""


class ServingCertificates(Model):
    """Versions of the manifests that kubelet serving certificates need."""

    approver: VersionValue = Field(examples=["v0.10.0"])
    """The release of kubelet-serving-cert-approver."""
    metrics_server: VersionValue = Field(examples=["v0.8.1"])
    """The release of metrics-server."""


class Kubelet(Model):
    """Settings of the kubelets."""

    serving_certificates: ServingCertificates | None = None
    """Serving certificates of the cluster's CA, rotated, with approver and metrics-server at pinned versions."""


class Drain(Model):
    """How pods are moved away from a machine before it reboots into another Talos, or leaves the cluster."""

    timeout: Annotated[Whole, Field(ge=0)] = 300
    """Seconds in which the pods of a machine must be gone, within their disruption budgets; 0 moves none."""
    on_timeout: Literal["stop", "continue"] = "stop"
    """Whether a machine with pods left on it stops the run, and is let take pods again, or goes on all the same."""


def _with_state(labels: tuple[str, ...]) -> tuple[str, ...]:
    if labels and "STATE" not in labels:
        refuse("leaves the machine its configuration, with which it joins again", "add STATE")
    return labels


class Reset(Model):
    """How a machine is reset that leaves the cluster."""

    system_labels_to_wipe: Annotated[tuple[Text, ...], AfterValidator(distinct), AfterValidator(_with_state)] = (
        "STATE",
        "EPHEMERAL",
    )
    """The system partitions that are wiped; without any the whole system disk, and nothing boots from it.

    EPHEMERAL includes ETCD, CRI, KUBELET and LOG where a node has them as partitions.
    """
    reboot: Flag = True
    """Whether it boots again; otherwise it is switched off."""


class Rollout(Model):
    """How changes are rolled out to running machines."""

    apply_mode: Literal["auto", "no_reboot", "reboot", "staged"] = "auto"
    """How Talos takes a new configuration; auto reboots only where it must. Control planes go one at a time always."""
    workers_at_once: Annotated[Whole, Field(ge=1)] = 1
    """How many workers change at the same time."""
    timeout: Annotated[Whole, Field(ge=1)] = 600
    """Seconds to wait for one machine to be back and healthy."""
    drain: Drain = Drain()
    """How pods are moved away before an upgrade of Talos."""
    reset: Reset = Reset()
    """How a machine is reset that leaves the cluster."""
    staged: Flag = False
    """Whether Talos installs an upgrade while it boots, not while it runs; that takes two reboots.

    It has no effect from contract v1.14 on, where Talos cannot stage an upgrade.
    """
    accept_quorum_loss: Flag = False
    """For two control planes by design: lets one of them go down, although etcd stops until it is back."""
    accept_unreadable_secrets: Flag = False
    """Lets one run turn encryption at rest on, although API servers without the key cannot read new Secrets then."""


class Backup(Model):
    """Where snapshots of etcd are kept, and who can read them. Each upgrade of a control plane is preceded by one."""

    recipients: Annotated[tuple[AgeRecipient, ...], AfterValidator(distinct)] = Field(min_length=1)
    """The age keys that snapshots are encrypted to; talos-stacks etcd key makes that of the stack."""
    to: SnapshotPlace
    """A folder, relative to the checkout, or s3://bucket/prefix."""
    endpoint: Text | None = Field(default=None, examples=["https://s3.example.net"])
    """The URL of an S3 service that is not Amazon's."""
    region: Text | None = None
    """The region of the bucket."""


class Bootstrap(Model):
    """How etcd starts when the cluster is created."""

    recover_from: Text = Field(examples=["backups/homelab.db.age"])
    """The snapshot to start from, once: a file, relative to the checkout, or s3://bucket/key."""


Networks = Annotated[tuple[AnyNetwork, ...], OneOrMany(), AfterValidator(distinct)]


class Firewall(Model):
    """The ingress firewall of every node: what is not let in here is dropped.

    The nodes reach each other anyway: the Talos API, trustd, the kubelet, the pod network; only control planes reach
    etcd. The load balancers reach the Kubernetes API, and so do pods.
    """

    talos_api: Networks = Field(min_length=1, examples=["192.0.2.0/24"])
    """Where operators and this program reach the Talos API from. Without it nobody could change a node again."""
    kubernetes_api: Networks = ()
    """Where the Kubernetes API is reached from without the load balancers in between."""
    kubelet: Networks = ()
    """Where kubelets are asked from, such as by monitoring outside of the cluster."""


class Waiver(Model):
    """One check that may find something, on one node or on all. A waiver that waives nothing is a fault itself."""

    check: Text = Field(examples=["worker-taint"])
    """The id of the check, in brackets at the end of its findings."""
    node: Name | None = None
    """The node it is waived for; every node when left out."""
    reason: Text = Field(examples=["the cloud controller removes the taint"])
    """Why this is right here, for whoever reads it next year."""
