"""The provider's resources. Each module has one subclass of ``base.Resource``."""

from collections.abc import Mapping

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Resource
from talos_stacks.engine.plugin.resources.bootstrap_manifests import BootstrapManifestsResource
from talos_stacks.engine.plugin.resources.departure import DepartureResource
from talos_stacks.engine.plugin.resources.guard import GuardResource
from talos_stacks.engine.plugin.resources.image_file import ImageFileResource
from talos_stacks.engine.plugin.resources.kubernetes import KubernetesResource
from talos_stacks.engine.plugin.resources.manifests import ManifestsResource
from talos_stacks.engine.plugin.resources.membership import MembershipResource
from talos_stacks.engine.plugin.resources.password import PasswordResource
from talos_stacks.engine.plugin.resources.release import ReleaseResource
from talos_stacks.engine.plugin.resources.rotated_secrets import RotatedSecretsResource
from talos_stacks.engine.plugin.resources.rotation import RotationResource
from talos_stacks.engine.plugin.resources.secrets import ManifestSecretsResource
from talos_stacks.engine.plugin.resources.talos_access import TalosAccessResource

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
