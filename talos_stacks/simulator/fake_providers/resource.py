"""The base classes of fake providers and their resources.

As in the real providers, which are bridged from Terraform, everything follows from a plan: the state that the resource
would have, with ``UNKNOWN`` for computed values. Preview, diff, create and update all use it.
"""

import contextvars
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.schema import Failure, Property, ResourceSchema
from talos_stacks.simulator.fake_providers.values import Properties, Value


class ProviderError(Exception):
    """A provider call failed. The message is shown to the user and must not contain a secret."""


class PartialCreateError(ProviderError):
    """A create failed after the platform had assigned an id, so Pulumi stores the resource with ``state``."""

    def __init__(self, message: str, resource_id: str, state: Properties) -> None:
        super().__init__(message)
        self.resource_id, self.state = resource_id, state


Warn = Callable[[str], Awaitable[None]]
_warn: contextvars.ContextVar[Warn | None] = contextvars.ContextVar("warn", default=None)


def warn_with(warn: Warn) -> None:
    """Set the destination of warnings for the current call."""
    _warn.set(warn)


async def warn(message: str) -> None:
    """Warn the user about the current resource. Outside a call, the warning is dropped."""
    sink = _warn.get()
    if sink is not None:
        await sink(message)


class Resource:
    """A resource type. Subclasses implement at least ``create``."""

    schema: ResourceSchema
    #: The version of the Terraform schema. The state has it unless it is 0.
    schema_version = 1
    #: The properties whose change replaces the resource.
    replaced_by: frozenset[str] = frozenset()
    #: Whether the real resource is written with Terraform's plugin SDK, and not with its plugin framework. Only then do
    #: the rules in ``terraform`` apply, and a failed update returns the planned values as outputs.
    uses_plugin_sdk = False
    #: The defaults that Check adds, by a path without list indexes, such as ``disks.aio``. It adds no false, zero or
    #: empty string. The default of a block is an object or a list, or None for a single block that defaults to none.
    defaults: Mapping[str, Value] = frozendict()
    #: The defaults that only the plan has, because their attribute is deprecated or conflicts with another.
    plan_defaults: Mapping[str, Value] = frozendict()
    #: The paths of the attributes that are computed unless the inputs set them. They keep their value in an update.
    optional_computed: Collection[str] = ()
    #: The inputs of which the state has only a hash (``StateFunc``). A refresh leaves them as they are.
    hashed: Collection[str] = ()
    #: Whether Pulumi would generate ``name``. If a program sets it, the bridge asks to delete before a replacement.
    is_autonamed = False

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Validate inputs that match the schema. Raise ProviderError where the real provider fails the whole call."""
        return []

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Return the state after applying ``inputs``. ``state`` is None for a new resource."""
        return inputs

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Return those of the ``changed`` properties that need a replacement."""
        return [name for name in changed if name in self.replaced_by]

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the resource, and return its id and state."""
        raise NotImplementedError

    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return the current state, or None if the resource is gone. The default returns the state unchanged."""
        return state

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        raise ProviderError(f"{self.schema.token} does not support import")

    def adjust_imported_inputs(self, inputs: Properties, state: Properties) -> Properties:
        """Correct the inputs of an import where they depend on details of the Terraform schema that the SDK lacks."""
        return inputs

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the resource, and return its new state. The default changes only the state."""
        return planned

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the resource. The default does nothing, like many real resources."""


class Provider:
    """A provider package: its configuration, resource types and functions."""

    name: str
    version: str
    configuration: Mapping[str, Property]
    #: Whether the real plugin logs the error of a create, update or delete before it returns it.
    logs_errors = False
    resources: Mapping[str, Resource]
    functions: Mapping[str, Callable[[Properties], Properties | Awaitable[Properties]]] = frozendict()

    def check_configuration(self, config: Properties) -> list[Failure]:
        return []

    async def configure(self, config: Properties) -> None:
        """Apply the configuration. Raises ProviderError if it is unusable."""


def by_token(*resources: Any) -> dict[str, Any]:
    return {resource.schema.token: resource for resource in resources}


def get(value: Value, *path: str | int, default: Value = None) -> Value:
    """Return the value at a path in nested objects and lists, or ``default`` if it is missing or null."""
    for step in path:
        if isinstance(value, dict) and isinstance(step, str):
            value = value.get(step)
        elif isinstance(value, list) and isinstance(step, int) and step < len(value):
            value = value[step]
        else:
            return default
    return default if value is None else value
