"""Finding stored objects that the next Kubernetes release cannot read."""

from talos_stacks.clients.kubernetes.objects import stored_removed_resources
from talos_stacks.machinery.component_arguments import resources_removed_by
from talos_stacks.machinery.releases.versions import Contract
from tests.clients.kubernetes.server import Api


async def test_removed_resource_is_reported_only_if_it_has_objects() -> None:
    removed = resources_removed_by(Contract(1, 37))
    api = Api()
    async with api.client() as client:
        assert await stored_removed_resources(client, removed) == [], "they are not served"
        api.others = {"podgroups": [], "workloads": [{"metadata": {"name": "training"}}]}
        assert await stored_removed_resources(client, removed) == ["workloads of scheduling.k8s.io/v1alpha2"]
