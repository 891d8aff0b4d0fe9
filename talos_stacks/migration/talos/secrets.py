"""Extract the machine secrets from a control plane node's config, which contains all of them."""

from typing import Any

from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS
from talos_stacks.machinery.importing import ImportedSecrets, SecretsImportError, import_secrets_yaml
from talos_stacks.machinery.pki import generate_secrets
from talos_stacks.machinery.releases.talos_features import FAST_SECRETS_CONTRACT
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.migration.talos.machine import Machine

_SECRETBOX_HINT = (
    "add one to the running cluster first: generate it with `head -c 32 /dev/urandom | base64`, and apply it as"
    " cluster.secretboxEncryptionSecret (or in the KubeEtcdEncryptionConfig) to all control plane nodes together."
    " Keep any older key, such as cluster.aescbcEncryptionSecret, because the existing Secrets need it"
)


def secrets_of(control_plane: Machine, *, uses_own_key: bool = True) -> ImportedSecrets:
    """Return the secrets, as ``talosctl gen secrets --from-controlplane-config`` does. Raises SecretsImportError.

    Without ``uses_own_key``, the config need not have the stack's encryption key, and a new one is generated.
    """
    tree: dict[str, Any] = {}
    for path, bundle_path in MACHINE_SECRET_PATHS.items():
        if value := control_plane.configuration.find(*path):
            *parents, last = bundle_path.split(".")
            parent = tree
            for key in parents:
                parent = parent.setdefault(key, {})
            parent[last] = value
    if not uses_own_key:
        unused = generate_secrets(str(FAST_SECRETS_CONTRACT)).secretbox_encryption_secret
        tree.setdefault("secrets", {}).setdefault("secretboxencryptionsecret", unused)
    if "secretboxencryptionsecret" in tree.get("secrets", {}):  # a bundle has one key, so a patch keeps the older one
        tree["secrets"].pop("aescbcencryptionsecret", None)
    else:
        message = "has no secretbox key for Kubernetes Secrets, which a stack needs"
        raise SecretsImportError([Finding(Location(control_plane.source), message, _SECRETBOX_HINT)])
    return import_secrets_yaml(dump([tree]))
