"""Save what a cluster can be created from again, before our command or plain Pulumi destroys it."""

import asyncio
from dataclasses import dataclass, field

from talos_stacks.core import progress, tokens
from talos_stacks.engine.destroy.kept_secrets import keep_secrets
from talos_stacks.engine.stack import PulumiStack, project_folder
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots.precaution import Precaution
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget, default_storage
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, snapshot_name
from talos_stacks.project import PROJECT
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets
from talos_stacks.topology import Topology
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY

_MANUAL = "docs/reference/recovery.md#create-a-cluster-from-a-snapshot"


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
        try:
            where = await asyncio.to_thread(keep_secrets, self.stack, cluster, self.secrets.bundle, storage)
        except SnapshotError as error:
            if has_snapshot:
                raise
            warn(wait_options.report, f"the machine secrets are not kept: {error}")  # The bucket may have died too.
        else:
            wait_options.report(progress.notice("", f"encrypted machine secrets in {where} ({_MANUAL})"))

    def _precaution(self, wait_options: WaitOptions) -> Precaution:
        candidates = self.secrets.candidate_credentials or (self.secrets.credentials,)
        return Precaution("destruction", self.target, self.control_planes, candidates, wait_options)
