"""Call a fake provider's gRPC methods in this process, which is much cheaper than serving it."""

import asyncio
import io
from contextlib import closing
from typing import Any, NoReturn
from unittest.mock import patch
from urllib.request import Request

from pulumi.runtime.proto.provider_pb2 import ErrorResourceInitFailed
from pulumi.runtime.proto.status_pb2 import Status

from talos_stacks.simulator.fake_providers.resource import Provider
from talos_stacks.simulator.fake_providers.servicer import Servicer
from talos_stacks.simulator.image_factory.images import FORMATS
from tests.simulator.fake_providers.proxmox import CONTENT


class StepError(Exception):
    """A provider rejected or failed a step. After a partial failure, ``partial`` has what Pulumi stores."""

    def __init__(self, message: str, partial: ErrorResourceInitFailed | None = None) -> None:
        super().__init__(message)
        self.partial = partial


class LocalPlugin:
    """A provider plugin without a process or a port. Every download gets an image from memory."""

    def __init__(self, provider: Provider) -> None:
        self.package, self.provider = provider.name, provider
        self.warnings: list[str] = []
        self._servicer = Servicer(provider, self._warn)

    def call(self, method: str, request: Any) -> Any:
        """Return the response of a method such as ``Diff``. Raises StepError."""
        # `asyncio.run` would search the program's thousands of tasks for its own, and a provider starts none.
        with patch("urllib.request.urlopen", _download), closing(asyncio.new_event_loop()) as loop:
            return loop.run_until_complete(getattr(self._servicer, method)(request, _Context()))

    async def _warn(self, urn: str, message: str) -> None:
        self.warnings.append(message)


class _Context:
    _partial: ErrorResourceInitFailed | None = None

    def set_trailing_metadata(self, metadata: Any) -> None:
        self._partial = ErrorResourceInitFailed()
        Status.FromString(dict(metadata)["grpc-status-details-bin"]).details[0].Unpack(self._partial)

    async def abort(self, code: object, message: str) -> NoReturn:
        raise StepError(message, self._partial)


class _Response(io.BytesIO):
    headers: dict[str, str] = {}  # noqa: RUF012 - never changed


def _download(request: Request | str, **_: object) -> _Response:
    url = request if isinstance(request, str) else request.full_url
    agent = b"customization: {systemExtensions: {officialExtensions: [siderolabs/qemu-guest-agent]}}"
    image = FORMATS["raw"]() if url.endswith(".raw") else CONTENT["qcow2"]
    return _Response(agent if "/schematics/" in url else image)
