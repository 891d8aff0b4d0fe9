"""Namespaces of the container registry: no image is in them."""

from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.values import Properties


class Namespace(Thing):
    """A namespace, whose name is shared with all of Scaleway."""

    schema, kind = package.NAMESPACE, "registry namespace"
    replaced_by = frozenset({"name", "projectId", "region"})
    computed = ("endpoint",)

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Tell where images are pushed to."""
        return {"endpoint": f"rg.{planned['region']}.scw.cloud/{planned['name']}"}
