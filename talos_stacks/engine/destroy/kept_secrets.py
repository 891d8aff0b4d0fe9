"""Keep a destroyed cluster's machine secrets beside its snapshots, which nobody can decrypt or restore without them.

The file is a Pulumi config file with one secret, so the stack's passphrase or key service opens it.
"""

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.secrets import read_secrets_yaml, write_secrets_yaml
from talos_stacks.project import PROJECT
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

_KEY = f"{PROJECT}:{MACHINE_SECRETS_KEY}"
_SUFFIX = ".secrets.yaml"
_WITH_PROVIDER_OF_STATE = {"PULUMI_FALLBACK_TO_STATE_SECRETS_MANAGER": "true"}
"""Makes Pulumi give a new config file the stack's secrets provider, instead of the backend's default."""


def keep_secrets(stack: PulumiStack, cluster: str, bundle: Bundle, storage: SnapshotStorage) -> str:
    """Store the secrets, and return their location. Raises SnapshotError.

    The name has the end of the snapshots' public key, so that a later cluster of this stack gets another file.
    """
    name = f"{cluster}-{settings.recipient_of(settings.derive_identity(bundle.etcd.key))[-8:]}{_SUFFIX}"
    with tempfile.TemporaryDirectory() as folder:
        config = Path(folder, name)
        result = stack.run(
            *("config", "set", "--secret", "--raw", _KEY, "--config-file", str(config)),
            stdin=write_secrets_yaml(bundle),
            environment={**os.environ, **_WITH_PROVIDER_OF_STATE},
        )
        if result.returncode:
            raise SnapshotError(f"cannot encrypt the machine secrets of {stack.name}: {result.stderr.strip()}")
        with storage.writing(name) as file:
            file.write(config.read_bytes())
    return storage.location_of(name)


def read_kept_secrets(stack: PulumiStack, storage: SnapshotStorage) -> Iterator[Bundle]:
    """Yield the secrets in a storage that this stack can decrypt. Raises SnapshotError."""
    for name in (name for name in storage.names() if name.endswith(_SUFFIX)):
        with tempfile.TemporaryDirectory() as folder, storage.reading(storage.location_of(name)) as file:
            config = Path(folder, name)
            config.write_bytes(file.read())
            entry = stack.config("--show-secrets", "--config-file", str(config)).get(_KEY)
        if entry:
            yield read_secrets_yaml(entry["value"])
