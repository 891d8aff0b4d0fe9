"""The provider's resources. Each is a subclass of ``base.Resource``."""

from collections.abc import Mapping

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources import cluster, nodes
from talos_stacks.engine.plugin.resources.base import Resource

RESOURCES: Mapping[str, Resource] = {
    tokens.BOOTSTRAP_MANIFESTS: cluster.BootstrapManifestsResource(),
    tokens.DEPARTURE: nodes.DepartureResource(),
    tokens.GUARD: cluster.GuardResource(),
    tokens.IMAGE_FILE: cluster.ImageFileResource(),
    tokens.KUBERNETES: cluster.KubernetesResource(),
    tokens.MANIFESTS: cluster.ManifestsResource(),
    tokens.MEMBERSHIP: nodes.MembershipResource(),
    tokens.PASSWORD: cluster.PasswordResource(),
    tokens.RELEASE: nodes.ReleaseResource(),
    tokens.ROTATED_SECRETS: cluster.RotatedSecretsResource(),
    tokens.ROTATION: cluster.RotationResource(),
    tokens.MANIFEST_SECRETS: cluster.ManifestSecretsResource(),
    tokens.TALOS_ACCESS: cluster.TalosAccessResource(),
}
"""The resources by type token. They import the API clients lazily, because a preview needs none."""


def resource_of(urn: str) -> Resource:
    """Return the resource implementation for the type in a URN. Raises OperationError."""
    token = urn.split("::")[-2].rpartition("$")[2]
    if token not in RESOURCES:
        raise OperationError(f"unknown resource type {token}; this provider has: {', '.join(RESOURCES)}")
    return RESOURCES[token]
