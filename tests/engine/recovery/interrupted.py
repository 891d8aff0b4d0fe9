"""A Scaleway stack whose update was interrupted."""

from pathlib import Path
from typing import Any

from talos_stacks.engine.pending_operations import clean_up_operation
from talos_stacks.engine.stack import PulumiStack

TAGS = ["talos-stacks", "stack=staging"]
NETWORK, IN_STATE = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", "on-record"


class InterruptedStack(PulumiStack):
    """A stack with one image, address or snapshot in its state."""

    def __init__(self) -> None:
        super().__init__(Path("pulumi"), "staging")

    def config(self, *options: str) -> dict[str, Any]:
        return {"talos-stacks:scalewaySecretKey": {"value": "not-to-be-shown"}} if "--show-secrets" in options else {}

    def deployment(self) -> dict[str, Any]:
        return {"resources": [{"id": f"fr-par-1/{IN_STATE}"}]}


def delete_orphan(resource: dict[str, Any]) -> str:
    """Clean up after the interrupted creation of a resource, and return the outcome. Raises OrphanError."""
    operation = {"type": "creating", "resource": resource}
    return clean_up_operation(InterruptedStack(), operation, may_leave_orphan=False)[1].strip()
