"""The provider's resources. Each is a subclass of ``base.Resource``."""

from collections.abc import Mapping

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Resource
from talos_stacks.engine.plugin.resources.cluster import (
    BootstrapManifestsResource,
    KubernetesResource,
    ManifestSecretsResource,
    ManifestsResource,
    RotatedSecretsResource,
    RotationResource,
    TalosAccessResource,
)
from talos_stacks.engine.plugin.resources.nodes import DepartureResource, MembershipResource, ReleaseResource
from talos_stacks.engine.plugin.resources.platform import GuardResource, ImageFileResource, PasswordResource

RESOURCES: Mapping[str, Resource] = {
    tokens.BOOTSTRAP_MANIFESTS: BootstrapManifestsResource(),
    tokens.DEPARTURE: DepartureResource(),
    tokens.GUARD: GuardResource(),
    tokens.IMAGE_FILE: ImageFileResource(),
    tokens.KUBERNETES: KubernetesResource(),
    tokens.MANIFESTS: ManifestsResource(),
    tokens.MEMBERSHIP: MembershipResource(),
    tokens.PASSWORD: PasswordResource(),
    tokens.RELEASE: ReleaseResource(),
    tokens.ROTATED_SECRETS: RotatedSecretsResource(),
    tokens.ROTATION: RotationResource(),
    tokens.MANIFEST_SECRETS: ManifestSecretsResource(),
    tokens.TALOS_ACCESS: TalosAccessResource(),
}
"""The resources by type token. They import the API clients lazily, because a preview needs none."""


def resource_of(urn: str) -> Resource:
    """Return the resource implementation for the type in a URN. Raises OperationError."""
    token = urn.split("::")[-2].rpartition("$")[2]
    if token not in RESOURCES:
        raise OperationError(f"unknown resource type {token}; this provider has: {', '.join(RESOURCES)}")
    return RESOURCES[token]
