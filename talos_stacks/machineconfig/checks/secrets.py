"""Check the machine secrets and encryption keys of a config, and that no secret ends up in plaintext."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.machineconfig.final_config import FinalConfig, sizing_bundle
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import Entry, Patch, parse
from talos_stacks.machineconfig.paths import MAIN, format_config_path, leaves
from talos_stacks.machineconfig.placeholder import with_all_markers
from talos_stacks.machineconfig.redaction import (
    MACHINE_SECRET_PATHS,
    find_plaintext_secrets,
    leftover_markers,
    plaintext_secret_objects,
)
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, provider_names
from talos_stacks.machinery.fields import FIELD_MAPPINGS, document_paths_of
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.topology import Topology, plaintext_secrets, tpm_error
from talos_stacks.topology.loader import cluster_keys

IN_PLAINTEXT, MARKER = "secret-in-clear", "secret-marker"
_AESCBC_KEY = ("cluster", "aescbcEncryptionSecret")
"""Decrypts data from before secretbox was used. No secrets.yaml has both keys, so a patch may set it as a secret."""
_INNER_FIELDS = {
    path: [mapping.field for mapping in FIELD_MAPPINGS if mapping.field[:-1] == path] for path in MACHINE_SECRET_PATHS
}
_VOLUME_KINDS = ("VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_V1ALPHA1_VOLUMES = ("machine", "systemDiskEncryption", "*")
_TPM_KEYS = ("keys", "*", "tpm")
_SECRETBOX_KEY = ("cluster", "secretboxEncryptionSecret")


def check_machine_secrets(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a patch that sets a machine secret, because a node with different secrets cannot join the cluster."""
    for path, key in MACHINE_SECRET_PATHS.items():
        for part, entry in (
            *node_patches.fields(*path),
            *_document_entries(node_patches, path),
            *_json_patch_entries(node_patches, path),
        ):
            if entry.is_empty or (path[1] == "etcd" and not node_patches.node.is_controlplane):  # see worker-etcd
                continue
            if path == _AESCBC_KEY and part.patch.is_secret:
                continue
            if part.document.kind == ENCRYPTION_KIND:  # this document lists keys, and a patch may add more
                continue
            display_path = format_config_path(part.document.qualified_name, entry.path if part.document.kind else path)
            message = f"{display_path} is a machine secret, which the stack manages"
            hint = f"remove it; to use your own, import a secrets.yaml that has {key} (secrets.importFrom)"
            if path == _AESCBC_KEY:
                hint = 'remove the value; to keep reading data encrypted with it, use {{ secret("...") | flow }}'
            yield replace(node_patches.finding(part, entry, message, hint), value="")


def check_kubernetes_secrets(final: FinalConfig) -> Iterator[Finding]:
    """Reject a config that lacks the Kubernetes CA or, on a control plane node, another key of the API server."""
    for name in ("ca", "aggregatorCA", "serviceAccount") if final.node.is_controlplane else ("ca",):
        if not final.find("cluster", name):
            kind = document_paths_of(("cluster", name, "key"))[0][0]
            message = f"the config has neither cluster.{name} nor a {kind}, so Kubernetes cannot run on the node"
            hint = "remove the deletion from the patch; if an import wrote it, import the cluster again"
            title, path = (kind, ()) if uses_documents(final.topology.versions.contract) else (MAIN, ("cluster", name))
            yield final.finding(message, hint, title=title, path=path)


def check_plaintext_secrets(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a plaintext value in a patch or in the stack file that is a secret, judging by its name or format."""
    for part in node_patches.parts:
        for entry in _plaintext_secrets(part.patch.text)[part.index]:
            path = format_config_path(part.document.qualified_name, entry.path)
            subjects = list(plaintext_secret_objects(entry)) or [path]
            message = f"{join_names(subjects)} {'contains' if len(subjects) == 1 else 'contain'} a plaintext secret"
            hint = 'this file is under version control, so use {{ secret("...") }} in a file ending in .j2'
            yield replace(node_patches.finding(part, entry, message, hint), value="")


def check_stack_file_secrets(topology: Topology, patches: Iterable[Patch]) -> Iterator[Finding]:
    """Yield the findings of ``check_plaintext_secrets`` about the topology, wherever it was written."""
    names = {name for patch in patches for name in patch.secrets}  # A patch can take a secret's name from the data.
    for finding in plaintext_secrets.find_plaintext_secrets(topology.settings, cluster_keys(topology.settings), names):
        yield replace(finding, check=IN_PLAINTEXT, blocks_if_new=True)


def check_secret_markers(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a marker such as `<secret password>` that no secret has replaced, which would become the password."""
    charts = f"{MANIFESTS}/{node_patches.topology.name}/"  # their own check compares them with the stack file
    for part in node_patches.parts:
        if "<secret " not in part.patch.text or part.patch.source.startswith(charts):
            continue
        for entry in part.document.entries:
            path = format_config_path(part.document.qualified_name, entry.path)
            for marker in leftover_markers(entry):
                name = marker.removeprefix("<secret ").removesuffix(">")
                call = f'secret("{name}")'
                hint = f"add {call} to secrets=[...] of the include(), or write {{{{ {call} }}}} in a .j2 file"
                finding = node_patches.finding(part, entry, f"{path} has the marker {marker} instead of a secret", hint)
                yield replace(finding, value=marker)


@lru_cache(maxsize=8192)
def _plaintext_secrets(text: str) -> tuple[tuple[Entry, ...], ...]:
    """Return the plaintext secrets in each document of a patch."""
    return tuple(tuple(find_plaintext_secrets(document)) for document in parse(text))


def _document_entries(node_patches: NodePatches, path: tuple[str, ...]) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the values of documents that replace only a key inside a secret's field."""
    for field in _INNER_FIELDS[path]:
        yield from ((part, entry) for part, entry in node_patches.fields(*field) if part.document.kind)


def _json_patch_entries(node_patches: NodePatches, path: tuple[str, ...]) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the JSON patch operations that touch ``path``, or the value that an operation sets there."""
    for part in node_patches.parts:
        for item in part.document.root.items:
            for pointer in filter(None, (item.get("path"), item.get("from"))):
                parts = tuple(pointer.text.removeprefix("/").split("/"))
                value = item.get("value", *path[len(parts) :])
                if is_within(parts, path):
                    yield part, item
                elif is_within(path, parts) and value is not None and pointer.path[-1] == "path":
                    yield part, value


def check_tpm_keys(final: FinalConfig) -> Iterator[Finding]:
    """Reject a TPM-sealed encryption key on a node that has no TPM or does not boot a Secure Boot image."""
    if problem := tpm_error(final.topology, final.node):
        for title, path, _ in (
            *final.all_at(*_V1ALPHA1_VOLUMES, *_TPM_KEYS),
            *final.all_at("encryption", *_TPM_KEYS, kinds=_VOLUME_KINDS),
        ):
            yield final.finding(*problem, title=title, path=path)


def check_kms_only(final: FinalConfig) -> Iterator[Finding]:
    """Warn when only a KMS unlocks STATE, because the network settings of the machine config are on that partition."""
    in_documents = final.all_at("encryption", "keys", kinds=("VolumeConfig",))
    for title, path, keys in (
        *final.all_at("machine", "systemDiskEncryption", "state", "keys"),
        *(match for match in in_documents if match[0] == "VolumeConfig/STATE"),
    ):
        if keys and all(key.get("kms") for key in keys):
            message = (
                "only a KMS unlocks STATE, so each boot must reach the KMS without the machine config's bonds, VLANs,"
                " addresses, name servers, proxy and CAs"
            )
            hint = (
                "add a tpm or nodeID key, or waive this check if DHCP, the platform or kernel arguments provide that"
                " network and the KMS has a certificate from a public CA (docs/how-to/secrets.md#encrypt-disks)"
            )
            yield final.finding(message, hint, title=title, path=path)


def check_kubeadm_encryption(final: FinalConfig) -> Iterator[Finding]:
    """Warn when Secrets are encrypted with a key that the remaining kubeadm API servers may not have."""
    is_stack_key = final.find(*_SECRETBOX_KEY) == sizing_bundle().secretbox_encryption_secret
    if final.topology.kubeadm and is_stack_key and provider_names(final.configuration)[0] != IDENTITY:
        message = "encrypts Secrets in etcd, and the kubeadm API servers can read them only if they have the same key"
        mode = final.topology.versions.plain
        hint = f"set `apiServer: {{ encryption: {mode} }}` in the stack file until you remove the `kubeadm` section"
        yield final.finding(message, hint, path=_SECRETBOX_KEY)


def check_public_images(final: FinalConfig) -> Iterator[Finding]:
    """Reject a secret in the image of a Kubernetes component.

    The findings have no check id, so that they cannot be waived. A pull request may change the waivers.
    """
    for component, image in kubernetes_images(final.text).items():
        if (shown := with_all_markers(image)) == image:
            continue
        paths = (path for path, value in leaves(final.documents) if path[-1] == "image" and image in str(value))
        title, *keys = next(paths, ("",))
        finding = final.finding(
            f"the image of {component} contains a secret ({shown}), but previews and the state show images",
            "write the image without secret(), and put a registry's password into its auth settings",
            title=str(title),
            path=tuple(keys),
        )
        yield replace(finding, is_secret_image=True)
