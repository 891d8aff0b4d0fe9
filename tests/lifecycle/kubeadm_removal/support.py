"""A kubeadm machine on a fake OpenStack."""

from typing import Any

ADDRESS = "10.0.0.11"


class OldMachine:
    """A fake kubeadm machine behind an OpenStack server."""

    name = "master-1"

    def __init__(self) -> None:
        self.stage = "running"

    def describe(self) -> dict[str, Any]:
        return {"address": ADDRESS, "stage": self.stage}

    def record(self, event: str, **fields: object) -> None:
        """Discard journal events."""

    async def stop(self, name: str) -> None:
        assert name == self.name
        self.stage = "off"
