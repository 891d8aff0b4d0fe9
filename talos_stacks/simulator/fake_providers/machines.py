"""How the fake providers inspect boot images, and create and control the simulated machines behind servers and VMs."""

import asyncio
import re
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.client import HTTPResponse
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.image_factory.factory import BUILD_WAIT_HEADER
from talos_stacks.simulator.settings import speed

_TIMEOUT = 10.0  # seconds
_MAX_SCHEMATIC_SIZE = 1 << 20  # bytes
_IMAGE = re.compile(
    r"/image/(?P<schematic>[0-9a-f]{64})/(?P<version>v[^/]+)/(?P<platform>[A-Za-z0-9-]+?)-(?P<arch>amd64|arm64)"
    r"(?P<secureboot>-secureboot)?\.(?P<format>[a-z0-9.]+)"
)
_ARCHIVES = {"gz": b"\x1f\x8b", "zst": b"\x28\xb5\x2f\xfd", "bz2": b"BZh", "lzo": b"\x89LZO", "xz": b"\xfd7zXZ\x00"}
_FIRST_BYTES = 40 << 10  # enough for the volume descriptor of an ISO image, 32 KiB in

_DELETION_SECONDS = 20.0
"""In simulated seconds. This is an estimate."""


def fetch(url: str, *, verify: bool = True, timeout: float | None = None) -> tuple[bytes, int]:
    """Return an image's first bytes and its size. Raises ProviderError if the download fails."""
    request = urllib.request.Request(url, headers={"Range": f"bytes=0-{_FIRST_BYTES - 1}"})  # noqa: S310
    with _open(request, verify=verify, timeout=timeout) as response:
        head = response.read(_FIRST_BYTES)
        total = (response.headers.get("Content-Range") or "").rpartition("/")[2]
        return head, int(total or response.headers.get("Content-Length") or len(head))


def time_head_request(url: str, *, verify: bool, timeout: float) -> float:
    """Send HEAD, and return the simulated seconds for which it has waited for a build. Raises ProviderError."""
    with _open(urllib.request.Request(url, method="HEAD"), verify=verify, timeout=timeout) as response:  # noqa: S310
        return float(response.headers.get(BUILD_WAIT_HEADER, 0))


@contextmanager
def _open(request: urllib.request.Request, *, verify: bool, timeout: float | None) -> Iterator[HTTPResponse]:
    context = None  # urllib then verifies with the system's CAs, which it loads only for HTTPS
    if not verify:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with urllib.request.urlopen(request, context=context, timeout=timeout) as response:  # noqa: S310
            yield response
    except (urllib.error.URLError, OSError, ValueError) as error:
        reason = getattr(error, "reason", error)
        raise ProviderError(f"could not download {request.full_url}: {reason}") from error


def detect_compression(head: bytes) -> str | None:
    """Return a file's compression format from its first bytes, or None if it is not compressed."""
    return next((name for name, magic in _ARCHIVES.items() if head.startswith(magic)), None)


def has_signature(image_format: str, head: bytes) -> bool:
    """Return whether a file starts with the signature of a format. An unknown format always matches."""
    signatures = {"qcow2": head.startswith(b"QFI\xfb"), "raw": head[510:512] == b"\x55\xaa"}
    signatures["iso"] = head[32769:32774] == b"CD001"
    return signatures.get(image_format, True)


def read_metadata(url: str) -> dict[str, Any]:
    """Return an image's URL and, for an Image Factory URL, its schematic, version, platform and extensions."""
    parts = urlsplit(url)
    match = _IMAGE.fullmatch(parts.path)
    if not match:
        return {"url": url}
    fields: dict[str, Any] = {name: match[name] for name in ("schematic", "version", "platform")}
    fields["secure_boot"] = bool(match["secureboot"])
    return {"url": url, **fields, "extensions": _extensions(f"{parts.scheme}://{parts.netloc}", match["schematic"])}


def _extensions(factory: str, schematic: str) -> list[str] | None:
    """Return a schematic's official extensions, or None if the factory does not provide them."""
    try:
        with urllib.request.urlopen(f"{factory}/schematics/{schematic}", timeout=_TIMEOUT) as response:  # noqa: S310
            document = yaml.load(response.read(_MAX_SCHEMATIC_SIZE), Loader=yaml.CSafeLoader)
    except urllib.error.URLError, OSError, ValueError, yaml.YAMLError:
        return None
    listed = get(document, "customization", "systemExtensions", "officialExtensions", default=[])
    return [str(name) for name in listed] if isinstance(listed, list) else None


class SimulatorClient:
    """Controls the machines of the running lab, which are identified by UUID, through its control socket."""

    def __init__(self, socket: Path | None = None) -> None:
        """``socket`` defaults to that of the lab in which this process runs."""
        self._socket = socket

    async def create(self, hardware: Mapping[str, Any]) -> None:
        """Create a machine and start booting it.

        The lab has one machine for each name. One that is off gives way, as after the deletion of its VM by hand.
        """
        for other in await self._send(control.list_machines):
            if (other["name"], other["platform"], other["stage"]) == (hardware["name"], hardware["platform"], "off"):
                await self._send(control.delete_machine, other["uuid"])
        await self._send(control.create_machine, dict(hardware))

    async def delete(self, uuid: str) -> None:
        """Delete a machine if it exists, and wait as a provider does until the platform reports that."""
        if await self._send(control.delete_machine, uuid):
            await asyncio.sleep(_DELETION_SECONDS / speed())

    async def power(self, uuid: str, state: str) -> None:
        await self._send(control.set_power, uuid, state)

    async def set_disks(self, uuid: str, disks: list[dict[str, Any]]) -> None:
        """Replace the disks of a machine, if it exists. The first is the system disk."""
        await self._send(control.call, "disks", machine=uuid, disks=disks)

    async def set_address(self, uuid: str, address: str) -> None:
        await self._send(control.call, "address", machine=uuid, address=address)

    async def set_user_data(self, uuid: str, text: str) -> None:
        await self._send(control.call, "user-data", machine=uuid, text=text)

    async def set_connected(self, uuid: str, *, is_connected: bool) -> None:
        """Make a machine's Talos API reachable or not, as its place on the platform's network does."""
        await self._send(control.clear_fault if is_connected else control.inject_fault, uuid, "refuse")

    async def exists(self, uuid: str) -> bool:
        """Return whether the lab has a machine, with or without power."""
        return any(item["uuid"] == uuid for item in await self._send(control.list_machines))

    async def is_on(self, uuid: str) -> bool:
        """Return whether a machine has power. Talos may have shut it down."""
        return any(item["uuid"] == uuid and item["stage"] != "off" for item in await self._send(control.list_machines))

    async def _send(self, request: Any, *arguments: Any, **fields: Any) -> Any:
        try:
            return await asyncio.to_thread(request, *arguments, at=self._socket, **fields)
        except control.ControlError as error:
            raise ProviderError(f"the simulator request failed: {error}") from error
