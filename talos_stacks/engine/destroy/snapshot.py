"""Save what a cluster can be created from again, before our command or plain Pulumi destroys it.

The machine secrets are kept beside the snapshots, which nobody can decrypt or restore without them. They are in a
Pulumi config file with one secret, so the stack's passphrase or key service opens it.
"""

import asyncio
import os
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.core import progress, tokens
from talos_stacks.engine.stack import PulumiStack, project_folder
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.precaution import Precaution
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget, default_storage
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage, snapshot_name
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.secrets import read_secrets_yaml, write_secrets_yaml
from talos_stacks.project import PROJECT
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets
from talos_stacks.topology import Topology
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY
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


_MANUAL = "docs/how-to/etcd.md#create-a-cluster-from-a-snapshot"


@dataclass(frozen=True)
class DestroySnapshot:
    """The last snapshot of a cluster, and its machine secrets. The methods raise SnapshotError."""

    stack: PulumiStack
    target: SnapshotTarget
    control_planes: tuple[NodeRef, ...]
    secrets: DeployedSecrets = field(repr=False)

    @classmethod
    def of(
        cls, stack: PulumiStack, topology: Topology | None, resources: StateIndex, deployed: DeployedState
    ) -> "DestroySnapshot | None":
        """Return None if the stack opts out, or has no cluster of its own. ``resources`` is a decrypted state."""
        control_planes = tuple(
            NodeRef(name, address)
            for name, address in sorted(deployed.locations.items())
            if deployed.role_of(name) == "controlplane"
        )
        has_cluster = control_planes and deployed.is_bootstrapped and resources.cluster.outputs(tokens.SECRETS)
        if not has_cluster or (topology and topology.backup is False):
            return None
        secrets, folder = DeployedSecrets.of(resources.cluster), project_folder(stack.folder)
        stored = stack.config("--show-secrets").get(f"{PROJECT}:{SNAPSHOT_IDENTITY_KEY}", {}).get("value", "")
        own = OwnKeys(secrets.bundle.etcd, stored)
        if topology:
            return cls(stack, SnapshotTarget.of(topology, folder, own), control_planes, secrets)
        storage = default_storage(stack.short_name, folder)
        if storage.is_lost_with_job:  # The settings are in the user's program, so no bucket could be named.
            return None
        target = SnapshotTarget(deployed.cluster_name or stack.short_name, storage, tuple(own.recipients))
        return cls(stack, target, control_planes, secrets)

    async def check(self) -> None:
        """Ask for a bucket if etcd answers, and its snapshot would be lost with a pipeline's job."""
        await self._precaution(WaitOptions()).require_lasting_storage(if_unreachable=False)

    async def take(self, wait_options: WaitOptions) -> None:
        """Store the snapshot if etcd answers. The secrets are kept in any case, because older snapshots need them."""
        cluster, storage = self.target.cluster, self.target.storage
        has_snapshot = await self._precaution(wait_options).take(snapshot_name(f"{cluster}-before-destroy"))
        bundle = self.secrets.bundle
        try:
            where = await asyncio.to_thread(keep_secrets, self.stack, cluster, bundle, storage)
            for ca in self.secrets.former_etcd_cas:
                older = await asyncio.to_thread(keep_secrets, self.stack, cluster, replace(bundle, etcd=ca), storage)
                where += f", and for snapshots from before a rotation of the etcd CA in {older}"
        except SnapshotError as error:
            if has_snapshot:
                raise
            warn(wait_options.report, f"the machine secrets are not kept: {error}")  # The bucket may have died too.
        else:
            wait_options.report(progress.notice("", f"encrypted machine secrets in {where} ({_MANUAL})"))

    def _precaution(self, wait_options: WaitOptions) -> Precaution:
        candidates = self.secrets.candidate_credentials or (self.secrets.credentials,)
        return Precaution("destruction", self.target, self.control_planes, candidates, wait_options)
