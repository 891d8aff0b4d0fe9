"""Save what a cluster can be created from again, before our command or plain Pulumi destroys it.

The machine secrets are kept beside the snapshots, which nobody can decrypt or restore without them. They are in a
Pulumi config file with one secret, so the stack's passphrase or key service opens it.
"""

import asyncio
import os
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.core import progress, tokens
from talos_stacks.engine.stack import PulumiStack, combined_output, project_folder
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.precaution import Precaution
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget, default_storage
from talos_stacks.lifecycle.snapshots.storage import NoHealthyVoterError, SnapshotError, SnapshotStorage, snapshot_name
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
TAG = "talos-stacks:destroy-snapshot"
"""The stack tag that a destroy sets once it has a snapshot: the cluster's creation time, a space and the location."""
_WAY_OUT = (
    "a destroy needs an etcd snapshot first; fix that, and run the command again. To destroy the cluster without a"
    " snapshot, set `backup: false` under talos-stacks:cluster in the stack file"
    " (docs/how-to/nodes.md#destroy-a-cluster)"
)


def is_only_opt_out(cluster: object) -> bool:
    """Return whether a stack file's cluster is just ``backup: false``, beside a program that holds the topology."""
    return cluster == {"backup": False}


@dataclass(frozen=True)
class DestroySnapshot:
    """The last snapshot of a cluster, and its machine secrets. The methods raise SnapshotError."""

    stack: PulumiStack
    target: SnapshotTarget
    control_planes: tuple[NodeRef, ...]
    secrets: DeployedSecrets = field(repr=False)
    created: str = ""
    """When the secrets were stored, which tells this cluster from an earlier one of the stack."""
    earlier: str = ""
    """The snapshot of the destroy that this one resumes, which may have erased etcd since."""
    has_stale_tag: bool = False
    """Whether the tag is from a destroy that erased nothing, or that an update has undone."""

    @classmethod
    def of(
        cls, stack: PulumiStack, topology: Topology | None, resources: StateIndex, deployed: DeployedState
    ) -> DestroySnapshot | None:
        """Return None if the stack opts out, or has no cluster of its own. ``resources`` is a decrypted state."""
        control_planes = tuple(
            NodeRef(name, address)
            for name, address in sorted(deployed.locations.items())
            if deployed.role_of(name) == "controlplane"
        )
        stored = resources.cluster.only(tokens.SECRETS)
        if not (control_planes and deployed.is_bootstrapped and stored and stored.outputs):
            return None
        if topology and topology.backup is False:
            return None
        config = stack.config("--show-secrets")
        # Only an update stores a program's topology, and a dead cluster takes none. So the stack file counts too.
        in_file = config.get(f"{PROJECT}:cluster", {}).get("objectValue")
        if isinstance(in_file, dict) and in_file.get("backup") is False:
            return None
        secrets, folder = DeployedSecrets.of(resources.cluster), project_folder(stack.folder)
        own = OwnKeys(secrets.bundle.etcd, config.get(f"{PROJECT}:{SNAPSHOT_IDENTITY_KEY}", {}).get("value", ""))
        if topology:
            target = SnapshotTarget.of(topology, folder, own)
        else:
            storage = default_storage(stack.short_name, folder)
            target = SnapshotTarget(deployed.cluster_name or stack.short_name, storage, tuple(own.recipients))
        tag = stack.run("stack", "tag", "get", TAG)
        created, _, where = ("" if tag.returncode else tag.stdout.rstrip()).partition(" ")
        recorded = where if created == stored.created else ""
        # Pulumi deletes a node's config from the state before it resets the node, and an update puts the config back.
        if all(node.name in deployed.nodes for node in control_planes):
            return cls(stack, target, control_planes, secrets, stored.created, has_stale_tag=bool(recorded))
        return cls(stack, target, control_planes, secrets, stored.created, earlier=recorded)

    def describe(self) -> str:
        """Return the line for the confirmation."""
        if self.earlier:
            return f"an earlier run has saved the machine secrets and the etcd snapshot {self.earlier}"
        return f"an etcd snapshot and the machine secrets are saved in {self.target.storage.to} first"

    async def check(self, *, can_reach_nodes: bool) -> None:
        """Stop for what is known before `take`. Call this before Pulumi deletes anything."""
        if self.has_stale_tag:
            await asyncio.to_thread(self.stack.run, "stack", "tag", "rm", TAG)
        if self.earlier:
            return
        async with self._stopping():
            self.target.storage.require_lasting()
            if can_reach_nodes:
                await self._precaution(WaitOptions()).require_voter()

    async def take(self, wait_options: WaitOptions) -> None:
        """Store the snapshot and the secrets. A resumed destroy stores a newer snapshot if etcd still answers."""
        async with self._stopping():
            try:
                name = snapshot_name(f"{self.target.cluster}-before-destroy")
                snapshot = await self._precaution(wait_options).store(name)
            except NoHealthyVoterError:
                if not self.earlier:
                    raise
                wait_options.report(progress.notice("", self.describe()))
                return
            wait_options.report(progress.notice("", await asyncio.to_thread(self._keep_secrets)))
        result = await asyncio.to_thread(self.stack.run, "stack", "tag", "set", TAG, f"{self.created} {snapshot.where}")
        if result.returncode:
            problem = f"the stack tag {TAG} cannot be set, so if this destroy stops, the next one needs `backup: false`"
            warn(wait_options.report, f"{problem}: {combined_output(result)}")

    @asynccontextmanager
    async def _stopping(self) -> AsyncIterator[None]:
        """Add the way out to an error. It would delete the key to all older snapshots, so that is saved if possible."""
        try:
            yield
        except SnapshotError as error:
            try:
                self.target.storage.require_lasting()
                kept = f"for older snapshots, there are now {await asyncio.to_thread(self._keep_secrets)}"
            except SnapshotError:
                kept = "older snapshots need the machine secrets, which you can save with `talos-stacks export`"
            raise SnapshotError(f"{error}\n{kept}\n{_WAY_OUT}") from None

    def _keep_secrets(self) -> str:
        cluster, storage, bundle = self.target.cluster, self.target.storage, self.secrets.bundle
        where = keep_secrets(self.stack, cluster, bundle, storage)
        for ca in self.secrets.former_etcd_cas:
            older = keep_secrets(self.stack, cluster, replace(bundle, etcd=ca), storage)
            where += f", and for snapshots from before a rotation of the etcd CA in {older}"
        return f"encrypted machine secrets in {where} ({_MANUAL})"

    def _precaution(self, wait_options: WaitOptions) -> Precaution:
        candidates = self.secrets.candidate_credentials or (self.secrets.credentials,)
        return Precaution("destruction", self.target, self.control_planes, candidates, wait_options)
