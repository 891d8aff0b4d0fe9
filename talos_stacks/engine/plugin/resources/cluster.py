"""The resources of a whole cluster, of its foundation and of its boot images.

Deleting Kubernetes, Manifests, ManifestSecrets or BootstrapManifests changes nothing in the cluster. BootstrapManifests
writes only to a new cluster, and detects no drift. RotatedSecrets contacts no node; Rotation rolls its secrets out.
A Password is stored before it is used, so an interrupted update reuses it.
"""

import secrets
import string
from dataclasses import replace
from functools import partial
from typing import override

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiff, PropertyDiffKind

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle import foundation_guard as guard_spec
from talos_stacks.lifecycle.images import spec as images_spec
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.inputs import check_inputs
from talos_stacks.lifecycle.kubernetes_upgrade import spec as kubernetes_spec
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget
from talos_stacks.lifecycle.manifests import spec as manifests_spec
from talos_stacks.lifecycle.manifests.spec import BootstrapManifests, Manifests, Secrets
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation import spec as rotation_spec
from talos_stacks.lifecycle.talos_access import spec as talos_access_spec
from talos_stacks.lifecycle.talos_access.spec import TalosAccess
from talos_stacks.state.resource import ETCD
lazy from talos_stacks.engine.plugin import refresh
lazy from talos_stacks.lifecycle.images.upload import remove, upload
lazy from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes
lazy from talos_stacks.lifecycle.manifests.run import create_bootstrap_objects, sync_manifests, write_secrets
lazy from talos_stacks.lifecycle.rotation.ca import rotate
lazy from talos_stacks.lifecycle.rotation.steps import CaHistory, generate_secrets
lazy from talos_stacks.lifecycle.talos_access.run import find_drift, grant, revoke
lazy from talos_stacks.platforms.scaleway.network_users import require_unused_network


class KubernetesResource(Resource):
    """The images of the Kubernetes components on each node."""

    failures = staticmethod(kubernetes_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        return difference(kubernetes_spec.changed(state, inputs))

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt an existing cluster, and upgrade it if it has other images."""
        return await self._upgrade(inputs, call, adopt=True)

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        return await self._upgrade(inputs, call, adopt=False)

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Read each node's configured images. An unreachable node keeps its stored ones."""
        return {"nodes": await refresh.kubernetes(state, call)}

    async def _upgrade(self, inputs: Values, call: Call, *, adopt: bool) -> Values:
        target = replace(KubernetesTarget.of(inputs), health_checks=call.health_checks)
        if target.cluster_exists:
            await upgrade_kubernetes(target, call.credentials, call.report, adopt=adopt)
        return {}


_DIFF_KINDS = {
    manifests_spec.ADDED: PropertyDiffKind.ADD,
    manifests_spec.CHANGED: PropertyDiffKind.UPDATE,
    manifests_spec.REMOVED: PropertyDiffKind.DELETE,
}


def diff_by_path(changes: dict[str, str]) -> DiffResponse:
    kinds = {path: PropertyDiff(_DIFF_KINDS[change], input_diff=False) for path, change in changes.items()}
    diffs = list(dict.fromkeys(path.partition("[")[0] for path in changes))
    return DiffResponse(changes=bool(changes), diffs=diffs, detailed_diff=kinds)


class ManifestsResource(Resource):
    """The objects in Talos's bootstrap manifests.

    The ``drift`` output lists, by object, what a refresh or the creation found for the next update to change.
    """

    failures = staticmethod(manifests_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        return diff_by_path(manifests_spec.changed(state, inputs))

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        """Sync an existing cluster without pruning. In a new cluster, Talos creates the objects itself."""
        return await self._sync({}, inputs, call, prunes=False) if Manifests.of(inputs).cluster_exists else {}

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Sync the manifests, and prune the objects that none of them has anymore."""
        return await self._sync(state, inputs, call, prunes=True)

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        answer = await refresh.manifests(Manifests.of(state), call.credentials)
        return refresh.or_stored(answer, {}, "the state of the manifests", call.report)

    async def _sync(self, state: Values, inputs: Values, call: Call, *, prunes: bool) -> Values:
        drift = await sync_manifests(Manifests.of(inputs), call.credentials, call.report, prunes=prunes, state=state)
        return {"drift": drift or None}


class ManifestSecretsResource(Resource):
    """The Secrets of the stack's charts, manifest folders and GitOps tool.

    The ``drift`` output lists, by Secret, what a refresh or an update left for the next update to change.
    """

    failures = staticmethod(manifests_spec.secrets_failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        return diff_by_path(manifests_spec.changed_entries(state, inputs, "secrets"))

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        return {"drift": await write_secrets(Secrets.of(inputs), call.credentials, call.report) or None}

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        answer = await refresh.secrets(Secrets.of(state), call.credentials)
        return refresh.or_stored(answer, {}, "the state of the Secrets", call.report)


class BootstrapManifestsResource(Resource):
    """The objects of the charts and folders in ``manifests.bootstrapOnly``."""

    failures = staticmethod(manifests_spec.bootstrap_failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report changed names. The objects are compared only until the cluster's first update has finished."""
        diffs = manifests_spec.changes({"names": state.get("names")}, {"names": inputs.get("names")})
        if inputs.get("isNew") is True:
            diffs |= manifests_spec.changed_entries(state, inputs, "manifests")
        return diff_by_path(diffs)

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        manifests = BootstrapManifests.of(inputs)
        if manifests.is_new:
            await create_bootstrap_objects(manifests, call.credentials, call.report)
        return {}


class TalosAccessResource(Resource):
    """The Kubernetes objects of the stack key ``talosAccess``.

    The ``drift`` output lists, by object, what a refresh or an update left for the next update to change.
    """

    failures = staticmethod(talos_access_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        return difference(talos_access_spec.changed(state, inputs))

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Apply the objects of the roles in use, and delete the others."""
        return {"drift": await grant(TalosAccess.of(inputs), call.credentials, call.report) or None}

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        answer = await find_drift(TalosAccess.of(state), call.credentials)
        drift = refresh.or_stored(answer, None, "talosAccess", call.report)
        return {} if drift is None else {"drift": drift or None}

    @override
    async def delete(self, state: Values, call: Call) -> None:
        await revoke(TalosAccess.of(state), call.credentials, call.report)


class RotatedSecretsResource(Resource):
    """Every CA and bootstrap token that a stack has had. Each is stored before any node gets it, and never dropped."""

    failures = staticmethod(rotation_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report the kinds to rotate, and reject a lowered rotation counter."""
        if lowered := rotation_spec.lowered_counters(state, inputs):
            raise OperationError(f"cannot undo a rotation ({', '.join(lowered)}); rotate again instead")
        return difference(rotation_spec.changed(state, inputs))

    @override
    def planned(self, state: Values, inputs: Values) -> Values:
        """Preview the existing secrets, so that machine configs can be compared. ``Cluster`` hides them from users."""
        return rotation_spec.existing_secrets(state, inputs)

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        return generate_secrets(state, inputs)


class RotationResource(Resource):
    """The rotations that all nodes have completed. Until the last node has, the next update resumes the rollout."""

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report the rotations that the nodes have not completed."""
        return difference(rotation_spec.changed(state, inputs))

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        control_planes, workers = inputs["controlPlanes"], inputs["workers"]
        authorities = CaHistory.of(inputs)
        if state.get(ETCD) == len(authorities.etcd) - 1:  # It is complete, perhaps since before any node existed.
            authorities = replace(authorities, etcd=())
        if control_planes:
            await rotate(
                authorities,
                inputs.get("tokens") or (),  # absent in states from before token rotation existed
                [NodeRef(node["node"], node["address"]) for node in control_planes],
                [NodeRef(node["node"], node["address"]) for node in workers],
                float(inputs["timeout"]),
                call.report,
                leaving={node["node"] for node in (*control_planes, *workers) if node["leaves"]},
                roster=call.roster.for_updates(),
                check=call.health_checks.workloads,
                accept_quorum_loss=inputs["acceptQuorumLoss"],
            )
        return {}


class GuardResource(Resource):
    """Holds a foundation's network and gateway. It depends on the whole foundation, so it is deleted first."""

    failures = staticmethod(guard_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report a network or gateway that was added, replaced or removed."""
        return difference(guard_spec.changed(state, inputs))

    @override
    async def delete(self, state: Values, call: Call) -> None:
        """Fail if a cluster has addresses in the network."""
        await require_unused_network(state["network"], call.keys)


_LENGTH = 32
_SPECIAL = "!*"
"""Special characters that need no escaping in a URL."""
_SETS = (string.ascii_lowercase, string.ascii_uppercase, string.digits, _SPECIAL)
"""Scaleway requires one character of each class in a database password."""


class PasswordResource(Resource):
    """A random password in the ``value`` output, which changes with the ``version`` input."""

    failures = staticmethod(partial(check_inputs, kinds={"version": int}, resource="Password"))

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        return difference(["version"] if state.get("version") != inputs.get("version") else [])

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        return {"value": new_password()}


def new_password() -> str:
    rest = string.ascii_letters + string.digits
    characters = [secrets.choice(alphabet) for alphabet in (*_SETS, *[rest] * (_LENGTH - len(_SETS)))]
    secrets.SystemRandom().shuffle(characters)
    return "".join(characters)


class ImageFileResource(Resource):
    """A completely uploaded image. It is never updated, because a different image has a different key."""

    failures = staticmethod(images_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace the file if its location changes."""
        return difference(images_spec.changed_location(state, inputs), PropertyDiffKind.UPDATE_REPLACE)

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        """Upload the image, unless the bucket already has it."""
        return {"checksum": await upload(ImageFile.of(inputs), call.keys, call.report)}

    @override
    async def delete(self, state: Values, call: Call) -> None:
        await remove(ImageFile.of(state), call.keys)
