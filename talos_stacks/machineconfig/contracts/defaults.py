"""The defaults of a newer contract that a cluster can decline, and the parts of its config that can stay fields.

A part can stay in v1alpha1 fields from contract v1.14 on because its documents lack a setting.
Talos reads each part from its fields if the config has none of the part's documents (v1.14.1, config/container).
"""

import json
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.machineconfig.model import Patch, parse
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.checks.cross_document import conflicting_fields
from talos_stacks.machinery.moved_fields import MOVED_FIELDS
from talos_stacks.topology import Node, Topology

SOURCE = "generated/without-defaults.yaml"


@dataclass(frozen=True)
class NewDefault:
    """A behavior that a contract turns on."""

    name: str
    effect: str
    paths: tuple[str, ...]
    """Where it shows in a config's meaning. ``*`` matches any entry of a list, and a kind all its documents."""
    patch: str = ""
    """What restores the earlier behavior, before the project's patches."""
    control_plane_patch: str = ""
    worker_patch: str = ""

    def patch_for(self, node: Node) -> str:
        """Return what restores the earlier behavior on a node."""
        return self.patch + (self.control_plane_patch if node.is_controlplane else self.worker_patch)


def _document(kind: str, *lines: str) -> str:
    return "".join(f"{line}\n" for line in ("---", "apiVersion: v1alpha1", f"kind: {kind}", *lines))


NEW_DEFAULTS = (
    NewDefault(
        "uki-cmdline",
        "from the next upgrade, GRUB takes the kernel arguments from the image alone; arguments from the first boot,"
        " such as net.ifnames=0, are lost",
        ("behavior:ukiCmdline", "machine.install.extraKernelArgs"),
        "machine:\n  install:\n    grubUseUKICmdline: false\n",
    ),
    NewDefault(
        "workload-isolation",
        "the kubelet and pods run in a sandbox with its own PID and mount namespaces; needs a reboot",
        ("SecurityProfileConfig:workloadIsolation",),
        _document("SecurityProfileConfig", "$patch: delete"),
    ),
    NewDefault(
        "filesystem-trim",
        "Talos discards the unused blocks of its file systems once a week",
        ("FilesystemTrimConfig:interval",),
        _document("FilesystemTrimConfig", "$patch: delete"),
    ),
    NewDefault(
        "secure-ephemeral",
        "/var is mounted with nosuid and nodev; needs a reboot",
        ("VolumeConfig/EPHEMERAL:mount.secure",),
        _document("VolumeConfig", "name: EPHEMERAL", "$patch: delete"),
    ),
    NewDefault(
        "api-server-probes",
        "the API server gets probes, and answers /livez, /readyz and /healthz without authentication",
        ("KubeAPIServerConfig:startupProbes", "KubeAuthenticationConfig:configuration.anonymous"),
        control_plane_patch=_document("KubeAPIServerConfig", "startupProbes: false")
        + _document("KubeAuthenticationConfig", "configuration: { anonymous: { enabled: false }, jwt: [] }"),
    ),
    NewDefault(
        "encrypted-only",
        "the API server cannot read a Secret that was stored without encryption",
        ("KubeEtcdEncryptionConfig:config.resources.*.providers.*.identity",),
    ),
    NewDefault(
        "dhcp-client-id",
        "DHCP requests carry the MAC address as a client identifier; some servers then lease another address",
        ("DHCPv4Config:clientIdentifier",),
    ),
    NewDefault(
        "no-default-dhcp",
        "links that the config does not mention no longer run DHCP; list those that need it under otherLinks first",
        ("behavior:defaultDhcp",),
    ),
    NewDefault(
        "kube-proxy-config",
        "kube-proxy reads its settings from a file instead of flags, and restarts",
        ("behavior:kubeProxyConfigFile",),
    ),
    NewDefault(
        "managed-taints",
        "Talos keeps a role's taints on its Nodes; a worker that lacks one updates no labels until `up` restores it",
        ("behavior:managedTaints",),
    ),
    NewDefault(
        "disk-smart",
        "Talos reads the SMART data of the disks at intervals",
        ("DiskSMARTConfig",),
        _document("DiskSMARTConfig", "$patch: delete"),
    ),
    NewDefault(
        "workload-resources",
        "the config states the memory that Talos reserves; the kubelet may not enforce reservations on Talos's cgroups",
        ("WorkloadResourceConfig",),
        _document("WorkloadResourceConfig", "$patch: delete"),
    ),
    NewDefault(
        "kubeprism-readiness",
        "KubePrism uses only API servers that are ready; needs anonymous access to /readyz, as with api-server-probes",
        ("KubePrismConfig:readinessCheck",),
        _document("KubePrismConfig", "readinessCheck: { $patch: delete }"),
    ),
    NewDefault(
        "trustd-key-usage",
        "a worker accepts only a certificate that was issued for trustd, when it requests its Talos API certificate",
        ("machine.features.trustdCheckExtKeyUsage",),
        worker_patch="machine:\n  features:\n    trustdCheckExtKeyUsage: { $patch: delete }\n",
    ),
)


def without_defaults(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Add the patches for ``versions.withoutDefaults``. They come before the project's, which can override them."""
    names = set(topology.versions.without_defaults)
    if "api-server-documents" in names:  # the fields have no probes
        names.discard("api-server-probes")
    texts = (default.patch_for(node) for default in NEW_DEFAULTS if default.name in names)
    if "dhcp-client-id" in names:
        patches = tuple(extended for patch in patches for extended in _without_client_id(patch))
    return (*(Patch(SOURCE, text, is_built_in=True) for text in texts if text), *patches)


def _without_client_id(patch: Patch) -> Iterator[Patch]:
    """Yield a patch, and another for the DHCP clients that it starts for the stack file's links."""
    yield patch
    try:
        documents = parse(patch.text) if is_built_in_path(patch.source) else ()
    except ConfigError:  # the checks report this
        return
    kind = "DHCPv4Config"
    names = [document.name for document in documents if document.kind == kind]
    if text := "".join(_document(kind, f"name: {json.dumps(name)}", "clientIdentifier: none") for name in names):
        yield Patch(SOURCE, text, is_built_in=True)


@dataclass(frozen=True)
class Part:
    """Fields that Talos takes either all from the v1alpha1 document, or all from their own documents."""

    name: str
    """The entry of ``versions.withoutDefaults`` that keeps the fields."""
    fields: tuple[str, ...]
    other_kinds: tuple[str, ...] = ()
    """The part's documents that replace no field."""

    @cached_property
    def paths(self) -> list[tuple[str, ...]]:
        return [tuple(field.split(".")) for field in self.fields]

    @cached_property
    def kinds(self) -> set[str]:
        return {*self.other_kinds, *(row.kind for row in MOVED_FIELDS if row.kind and self.has(row.path))}

    def has(self, path: Path) -> bool:
        """Return whether a value belongs to the part. The Node's settings move out of the kubelet's in any case."""
        return is_within(path, *self.paths) and path[:3] not in conflicting_fields("KubeNodeConfig")


_RESOLVER = tuple(row.field for row in MOVED_FIELDS if row.kind == "ResolverConfig")
PARTS = (
    Part(
        "api-server-documents",
        ("cluster.apiServer", "cluster.controlPlane.localAPIServerPort"),
        ("KubeAuthenticationConfig",),
    ),
    Part("controller-manager-document", ("cluster.controllerManager", "machine.controlPlane.controllerManager")),
    Part("discovery-documents", ("cluster.discovery", "cluster.id", "cluster.secret")),
    Part("encryption-document", ("cluster.secretboxEncryptionSecret", "cluster.aescbcEncryptionSecret")),
    Part("install-document", ("machine.install",)),
    Part("kube-proxy-document", ("cluster.proxy",)),
    Part("kubelet-document", ("machine.kubelet",)),
    Part("link-documents", ("machine.network.interfaces",)),
    Part("resolver-document", _RESOLVER),
    Part("scheduler-document", ("cluster.scheduler", "machine.controlPlane.scheduler")),
)


def part_of(path: Path) -> str:
    """Return the name of the part that has a v1alpha1 value, or an empty string."""
    return next((part.name for part in PARTS if part.has(path)), "")


def kept_kinds(declined: Collection[str]) -> dict[str, str]:
    """Return the kinds of the parts in ``versions.withoutDefaults``, each with the name of its part."""
    return {kind: part.name for part in PARTS if part.name in declined for kind in part.kinds}


def kept_fields(declined: Collection[str]) -> tuple[tuple[str, ...], ...]:
    return tuple(path for part in PARTS if part.name in declined for path in part.paths)
