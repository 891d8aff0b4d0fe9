"""Keys of encrypted volumes and of Secrets in etcd: who must have what they need."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final, bundle
from talos_stacks.machinery.encryption import IDENTITY, providers
from talos_stacks.topology import unsealed

_KINDS = ("VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_OLD = ("machine", "systemDiskEncryption", "*")
_SEALED = ("keys", "*", "tpm")
_KEY = ("cluster", "secretboxEncryptionSecret")


def seals_keys_with_a_tpm_that_is_there(final: Final) -> Iterator[Finding]:
    """A key is sealed with a TPM only where the machine has one and boots an image for secure boot."""
    if why := unsealed(final.topology, final.node):
        for title, path, _ in (*final.all_at(*_OLD, *_SEALED), *final.all_at("encryption", *_SEALED, kinds=_KINDS)):
            yield final.finding(*why, title=title, path=path)


def writes_what_kubeadm_reads(final: Final) -> Iterator[Finding]:
    """While kubeadm's API servers live, Secrets are not encrypted with a key that the stack alone has."""
    is_own = final.find(*_KEY) == bundle().secretbox_encryption_secret
    if final.topology.kubeadm and is_own and providers(final.configuration)[0] != IDENTITY:
        message = "encrypts Secrets in etcd, which kubeadm's API servers read only if this key was theirs"
        word = final.topology.versions.plain
        cure = f"write `apiServer: {{ encryption: {word} }}` in the stack file until `kubeadm` is gone"
        yield final.finding(message, cure, path=_KEY)
