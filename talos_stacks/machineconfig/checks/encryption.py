"""Check the encryption keys for volumes and for Secrets in etcd."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig, sizing_bundle
from talos_stacks.machinery.encryption import IDENTITY, provider_names
from talos_stacks.topology import tpm_error

_KINDS = ("VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_V1ALPHA1_VOLUMES = ("machine", "systemDiskEncryption", "*")
_TPM_KEYS = ("keys", "*", "tpm")
_SECRETBOX_KEY = ("cluster", "secretboxEncryptionSecret")


def check_tpm_keys(final: FinalConfig) -> Iterator[Finding]:
    """Reject a TPM-sealed encryption key on a node that has no TPM or does not boot a Secure Boot image."""
    if problem := tpm_error(final.topology, final.node):
        for title, path, _ in (
            *final.all_at(*_V1ALPHA1_VOLUMES, *_TPM_KEYS),
            *final.all_at("encryption", *_TPM_KEYS, kinds=_KINDS),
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
