"""Objects that the next Kubernetes could not read."""

from kubeapi.deprecated import still_stored
from tests.kubeapi.server import Api
from versioning import Contract
from versioning.removed import resources_removed_by


async def test_a_resource_that_goes_is_named_where_it_has_an_object() -> None:
    going = resources_removed_by(Contract(1, 37))
    api = Api()
    async with api.client() as client:
        assert await still_stored(client, going) == [], "they are not served"
        api.others = {"podgroups": [], "workloads": [{"metadata": {"name": "training"}}]}
        assert await still_stored(client, going) == ["workloads of scheduling.k8s.io/v1alpha2"]
