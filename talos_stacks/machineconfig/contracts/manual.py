"""The fields of a patch that a contract replaces, but that only their author can convert. Covers Talos 1.10 to 1.14."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

from talos_stacks.findings import Path, format_path, join_names
from talos_stacks.machineconfig.contracts.conversion import HOSTNAME, Move
from talos_stacks.machineconfig.contracts.link_conversion import is_unique_selector
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.link_settings import INTERFACES
from talos_stacks.machineconfig.paths import all_at, leaves
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery.base import base_documents
from talos_stacks.machinery.checks.conflicts import conflicting_fields
from talos_stacks.machinery.values import get
from talos_stacks.releases.talos_features import uses_documents
from talos_stacks.releases.versions import Contract

_KEY = "the key in the machine secrets; first rewrite all Secrets with that key, and deploy without this field"
_NO_VOLUMES = "nothing: control plane components cannot mount volumes"
_REPLACEMENTS = {
    "machine.disks": "a UserVolumeConfig or an ExistingVolumeConfig, which mounts the volume under /var/mnt",
    "machine.files": "an EtcFileConfig for a file in /etc, or a CRICustomizationConfig for containerd",
    "machine.install.extensions": "images.NAME.extensions in the stack file",
    "machine.install.extraKernelArgs": "images.NAME.extraKernelArgs in the stack file; deploy that change first",
    "machine.install.legacyBIOSSupport": "nothing: the installer no longer marks the partition as bootable",
    "machine.kubelet.disableManifestsDirectory": "a KubeStaticPodConfig for each pod in /etc/kubernetes/manifests",
    "machine.kubelet.extraMounts": "a user volume: the kubelet sees only /var/mnt and its own folders",
    "machine.network.interfaces": "otherLinks in the stack file, or a LinkConfig, BondConfig or other link document",
    "machine.registries.config": "a RegistryTLSConfig, which takes PEM text instead of base64",
    "machine.systemDiskEncryption": "encryption in a VolumeConfig for STATE and one for EPHEMERAL, with the same keys",
    "cluster.aescbcEncryptionSecret": _KEY,
    "cluster.secretboxEncryptionSecret": _KEY,
    "cluster.apiServer.extraVolumes": _NO_VOLUMES,
    "cluster.controllerManager.extraVolumes": _NO_VOLUMES,
    "cluster.scheduler.extraVolumes": _NO_VOLUMES,
    "cluster.discovery": "a DiscoveryServiceConfig; the Kubernetes registry has no document",
    "cluster.extraManifestHeaders": "headers in each KubeExternalManifestConfig",
}
_FLAG_REPLACEMENTS = {
    ("apiServer", "oidc-"): "apiServer.oidc in the stack file, or jwt in a KubeAuthenticationConfig",
    ("apiServer", "anonymous-auth"): "anonymous in a KubeAuthenticationConfig",
    ("apiServer", "authentication-config"): "a KubeAuthenticationConfig with the content of that file",
    ("apiServer", "authorization-"): "a KubeAuthorizerConfig for each authorizer",
    ("proxy", ""): "config in a KubeProxyConfig: kube-proxy ignores most flags once it has a config file",
}
"""The flags that a document rejects or ignores, by component and prefix."""
_WIPE = ("machine", "install", "wipe")
_WIPE_REPLACEMENT = (
    "provisioning: { wipe: true, diskSelector: { match: {{ facts.install_expression | flow }} } }"
    " in an UnattendedInstallConfig"
)
_ALIAS = "a selector with busPath or permanentAddr: a LinkAliasConfig names only one link"


@dataclass(frozen=True)
class ManualStep:
    """A field that stays as it is, and what replaces it."""

    path: Path
    replacement: str
    is_required: bool = True
    """Whether the contract rejects the field. Otherwise it is only deprecated."""

    def __str__(self) -> str:
        """Return the field and its replacement, without any value."""
        return f"{format_path(self.path)} is replaced by {self.replacement}"


def is_rejected(path: Path, contract: Contract) -> bool:
    """Return whether a v1alpha1 field cannot stay beside the documents that a contract generates."""
    return bool(_replacing_kinds(path, contract))


def _replacing_kinds(path: Path, contract: Contract) -> list[str]:
    return [*dict.fromkeys(kind for field, kind in _rejected_fields(contract) if path[: len(field)] == field)]


@cache
def _rejected_fields(contract: Contract) -> tuple[tuple[Path, str], ...]:
    documents = base_documents("controlplane", "any", "https://any", "", placeholder_bundle(), contract)
    fields = [(field, document.kind) for document in documents for field in conflicting_fields(document.kind)]
    others = (
        (INTERFACES, "LinkConfig"),
        ((*HOSTNAME[:2], "nameservers"), "ResolverConfig"),
        (("machine", "features", "hostDNS"), "ResolverConfig"),
        (("cluster", "acceptedCAs"), "KubeAPIServerCAConfig"),
    )
    return (*fields, *(others if uses_documents(contract) else ()))


def manual_steps(values: Mapping[str, Any], moves: list[Move], contract: Contract) -> list[ManualStep]:
    """Return the fields of a patch that ``moves`` leave or that they would not keep in effect."""
    if not uses_documents(contract):
        return []
    steps = [*_lossy_fields(values)]
    for path, value in leaves(values):
        is_moved = any(path[: len(move.source)] == move.source for move in moves)
        if is_moved or PATCH in path or value in (None, {}, []):
            continue
        fields = (tuple(field.split(".")) for field in _REPLACEMENTS)
        kinds = _replacing_kinds(path, contract)
        if field := next((field for field in fields if path[: len(field)] == field), None):
            steps.append(ManualStep(field, _REPLACEMENTS[".".join(field)], is_required=bool(kinds)))
        elif kinds:
            steps.append(ManualStep(path[:3], f"a key in a {join_names(kinds, conjunction='or')}"))
    return [*dict.fromkeys(steps)]


def _lossy_fields(values: Mapping[str, Any]) -> Iterator[ManualStep]:
    for (component, prefix), replacement in _FLAG_REPLACEMENTS.items():
        for path, _ in all_at(values, "cluster", component, "extraArgs", "*"):
            if str(path[-1]).startswith(prefix) and path[-1] != PATCH:
                yield ManualStep(path, replacement)
    if get(values, *_WIPE) is True:  # a patch that sets it also resets the selector
        yield ManualStep(_WIPE, _WIPE_REPLACEMENT)
    for steps in (("deviceSelector",), ("bond", "deviceSelectors", "*")):
        for path, selector in all_at(values, *INTERFACES, "*", *steps):
            if not is_unique_selector(selector):
                yield ManualStep(path, _ALIAS)
