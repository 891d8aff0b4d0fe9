"""Objects that the next Kubernetes could not read."""

from talos_stacks.clients.kubernetes.deprecated import still_stored
from talos_stacks.kubernetes_removals import resources_removed_by
from talos_stacks.versions import Contract
from tests.clients.kubernetes.server import Api


async def test_a_resource_that_goes_is_named_where_it_has_an_object() -> None:
    going = resources_removed_by(Contract(1, 37))
    api = Api()
    async with api.client() as client:
        assert await still_stored(client, going) == [], "they are not served"
        api.others = {"podgroups": [], "workloads": [{"metadata": {"name": "training"}}]}
        assert await still_stored(client, going) == ["workloads of scheduling.k8s.io/v1alpha2"]
