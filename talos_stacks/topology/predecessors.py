"""The entries of ``rollout.after``: the stacks that take a change before this one."""

from typing import Annotated, Any

from pydantic import AfterValidator, Field, GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core.core_schema import CoreSchema, no_info_before_validator_function

from talos_stacks.topology.model import Model
from talos_stacks.topology.types import Integer, StackName, distinct


class Predecessor(Model):
    """A stack that must be up to date and healthy before `talos-stacks up --all` changes this one."""

    stack: StackName = Field(examples=["staging"])
    """The name of another stack of this project."""
    soak: Annotated[Integer, Field(ge=0)] = 0
    """How long that stack must have run its latest change, in seconds. If it turns unhealthy while it is watched, the
    rollout stops."""


class _OrStackName:
    """Accepts the name of a stack in place of the mapping, in both validation and the JSON schema."""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return no_info_before_validator_function(_expand_name, handler(source))

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {"anyOf": [{"type": "string"}, handler(core)]}


def _expand_name(raw: object) -> object:
    return {"stack": raw} if isinstance(raw, str) else raw


def _distinct_stacks(entries: tuple[Predecessor, ...]) -> tuple[Predecessor, ...]:
    distinct(tuple(entry.stack for entry in entries))
    return entries


Predecessors = Annotated[tuple[Annotated[Predecessor, _OrStackName()], ...], AfterValidator(_distinct_stacks)]
