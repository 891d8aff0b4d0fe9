"""Images of an Image Factory: what their address tells, what the factory tells of their schematic, how they begin."""

import re
import ssl
import urllib.error
import urllib.request
from typing import Any
from urllib.parse import urlsplit

import yaml

from talos_stacks.simulator.fake_providers.resource import ProviderError, get

_TIMEOUT = 10.0  # seconds
_LARGEST = 1 << 20  # bytes of a schematic
_IMAGE = re.compile(
    r"/image/(?P<schematic>[0-9a-f]{64})/(?P<version>v[^/]+)/(?P<platform>[A-Za-z0-9-]+?)-(?P<arch>amd64|arm64)"
    r"(?P<secureboot>-secureboot)?\.(?P<format>[a-z0-9.]+)"
)
_ARCHIVES = {"gz": b"\x1f\x8b", "zst": b"\x28\xb5\x2f\xfd", "bz2": b"BZh", "lzo": b"\x89LZO", "xz": b"\xfd7zXZ\x00"}
_FIRST_BYTES = 40 << 10  # enough for the volume descriptor of an ISO image, 32 KiB in


def fetch(url: str, *, verify: bool = True, timeout: float = _TIMEOUT) -> tuple[bytes, int]:
    """Return the first bytes of an image and its size; raises ``ProviderError`` where there is none."""
    context = ssl.create_default_context()
    if not verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    request = urllib.request.Request(url, headers={"Range": f"bytes=0-{_FIRST_BYTES - 1}"})  # noqa: S310
    try:
        with urllib.request.urlopen(request, context=context, timeout=timeout) as answer:  # noqa: S310
            head = answer.read(_FIRST_BYTES)
            total = (answer.headers.get("Content-Range") or "").rpartition("/")[2]
            return head, int(total or answer.headers.get("Content-Length") or len(head))
    except (urllib.error.URLError, OSError, ValueError) as error:
        reason = getattr(error, "reason", error)
        raise ProviderError(f"could not download {url}: {reason}") from error


def archive(head: bytes) -> str | None:
    """Return how a file is packed, by its first bytes; ``None`` where it is not."""
    return next((name for name, magic in _ARCHIVES.items() if head.startswith(magic)), None)


def looks_like(form: str, head: bytes) -> bool:
    """Tell whether a file begins as one of a format does; of a format that is not known, every file does."""
    looks = {"qcow2": head.startswith(b"QFI\xfb"), "raw": head[510:512] == b"\x55\xaa"}
    looks["iso"] = head[32769:32774] == b"CD001"
    return looks.get(form, True)


def facts(url: str) -> dict[str, Any]:
    """Return schematic, version, platform and, where the factory tells, the extensions; another file has none."""
    parts = urlsplit(url)
    found = _IMAGE.fullmatch(parts.path)
    if not found:
        return {"url": url}
    known = {name: found[name] for name in ("schematic", "version", "platform")}
    return {"url": url, **known, "extensions": _extensions(f"{parts.scheme}://{parts.netloc}", found["schematic"])}


def _extensions(factory: str, schematic: str) -> list[str] | None:
    """Return the official extensions of a schematic; ``None`` when the factory does not tell."""
    try:
        with urllib.request.urlopen(f"{factory}/schematics/{schematic}", timeout=_TIMEOUT) as answer:  # noqa: S310
            document = yaml.load(answer.read(_LARGEST), Loader=yaml.CSafeLoader)
    except (urllib.error.URLError, OSError, ValueError, yaml.YAMLError):
        return None
    listed = get(document, "customization", "systemExtensions", "officialExtensions", default=[])
    return [str(name) for name in listed] if isinstance(listed, list) else None
