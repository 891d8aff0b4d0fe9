"""``Bootstrap``: bootstraps etcd on one control plane node."""

from functools import partial

from talos_stacks.clients.talos import Client
from talos_stacks.simulator.fake_providers.resource import Resource
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.talos import bundle, connect, package
from talos_stacks.simulator.fake_providers.talos.clients import check_clients
from talos_stacks.simulator.fake_providers.values import Properties

_RESOURCE_ID = "machine_bootstrap"


class Bootstrap(Resource):
    """Bootstraps etcd on creation. Like the real provider, it retries an already bootstrapped node until the timeout.

    Update and delete change only the state.
    """

    schema = package.BOOTSTRAP

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require exactly one client configuration."""
        check_clients(inputs)
        return []

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Default the endpoint to the node, and keep write-only values out of the state."""
        planned = {name: value for name, value in inputs.items() if not name.endswith("Wo")}
        planned.setdefault("endpoint", inputs["node"])
        return planned

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Retry the bootstrap until it succeeds or times out. Only InvalidArgument fails immediately."""
        credentials = bundle.credentials(inputs)
        bootstrap = partial(Client.bootstrap, timeout=connect.NO_DEADLINE)
        await connect.retry(
            lambda: connect.call_in_any_mode(planned, credentials, bootstrap),
            connect.timeout_of(planned, "create"),
            "Error bootstrapping node",
        )
        return _RESOURCE_ID, planned

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import with any id, without contacting the node. All properties are null."""
        names = ("clientConfiguration", "clientConfigurationWo", "endpoint", "node")
        return _RESOURCE_ID, {**dict.fromkeys(names), "timeouts": {"create": None}}

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Store the new values."""
        return planned
