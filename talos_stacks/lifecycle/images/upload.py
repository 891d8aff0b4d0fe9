"""Brings a boot image into object storage: looked at before, streamed, and there under its name only when whole."""

import hashlib
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

import httpx
import obstore
from obstore.exceptions import BaseError
from obstore.store import S3Store

from talos_stacks.clients.talos.polling import saying
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.images.qcow2 import HEAD, fault
from talos_stacks.lifecycle.images.spec import ImageFile

Report = Callable[[str], None]
_CHECKSUM = ".sha256"
"""What the name of a file ends with that has the checksum of another. It is written last, so both are whole."""
_PATIENCE = httpx.Timeout(30, read=600)
"""Seconds; the Image Factory makes an image when somebody asks for it first."""


async def upload(file: ImageFile, keys: Mapping[str, str], report: Report) -> str:
    """Return the SHA-256 of the file, uploaded now or by an earlier run. Raises Refused before anything is uploaded."""
    store = _store(file, keys)
    async with httpx.AsyncClient(timeout=_PATIENCE, follow_redirects=True) as client:
        with _saying(file):
            head, size = await _look(client, file.url)
            if wrong := fault(head, file.largest):
                raise Refused(f"{file.url} {wrong}; nothing was uploaded")
            if known := await _there(store, file.key, size):
                report(f"{file.place} is there already, with {size} bytes")
                return known
            source = _Source(client, file.url)
            async with saying(report, lambda waited: f"{source.done * 100 // size} % uploaded after {waited:.0f} s"):
                await obstore.put_async(store, file.key, source.pieces())
            checksum = source.checksum.hexdigest()
            await obstore.put_async(store, f"{file.key}{_CHECKSUM}", f"{checksum}  {file.key}\n".encode())
    return checksum


async def remove(file: ImageFile, keys: Mapping[str, str]) -> None:
    """Take the file away; one that is gone is no error."""
    with _saying(file):
        for key in (f"{file.key}{_CHECKSUM}", file.key):
            try:
                await obstore.delete_async(_store(file, keys), key)
            except FileNotFoundError:
                continue


class _Source:
    """What is downloaded, counted and summed while it goes through."""

    def __init__(self, client: httpx.AsyncClient, url: str) -> None:
        self.done = 0
        self.checksum = hashlib.sha256()
        self._client, self._url = client, url

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield it piece by piece; one that ends early raises, and then nothing is there."""
        async with self._client.stream("GET", self._url) as answer:
            answer.raise_for_status()
            async for piece in answer.aiter_bytes():
                self.done += len(piece)
                self.checksum.update(piece)
                yield piece


async def _look(client: httpx.AsyncClient, url: str) -> tuple[bytes, int]:
    """Return how a file begins, and its size in bytes. A server that knows no ranges is not listened to for longer."""
    async with client.stream("GET", url, headers={"Range": f"bytes=0-{HEAD - 1}"}) as answer:
        answer.raise_for_status()
        head = b""
        async for piece in answer.aiter_bytes():
            head += piece
            if len(head) >= HEAD:
                break
        total = answer.headers.get("Content-Range", "").rpartition("/")[2] or answer.headers.get("Content-Length", "")
        if not total.isdecimal():
            raise Refused(f"{url}: the server does not say how large it is")
        return head[:HEAD], int(total)


async def _there(store: S3Store, key: str, size: int) -> str:
    """Return the checksum of a file that is in the bucket whole; nothing where it is not."""
    try:
        found = await obstore.head_async(store, key)
        checksum = await obstore.get_async(store, f"{key}{_CHECKSUM}")
        text = bytes(await checksum.bytes_async()).decode()
    except FileNotFoundError:
        return ""
    return text.partition(" ")[0] if found["size"] == size else ""


def _store(file: ImageFile, keys: Mapping[str, str]) -> S3Store:
    """Return the bucket. Its keys are those of the stack, whatever the shell has."""
    if missing := [name for name in ("accessKey", "secretKey") if name not in keys]:
        raise Refused(f"the provider's configuration lacks {', '.join(missing)}")
    credentials: Any = {
        "access_key_id": keys["accessKey"],
        "secret_access_key": keys["secretKey"],
        "token": None,
        "expires_at": None,
    }
    return S3Store(
        file.bucket,
        endpoint=file.endpoint,
        region=file.region,
        retry_config={"max_retries": 5, "retry_timeout": timedelta(minutes=2)},
        credential_provider=lambda: credentials,
    )


@contextmanager
def _saying(file: ImageFile) -> Iterator[None]:
    """Turn what a server or a bucket says into one sentence."""
    try:
        yield
    except httpx.HTTPStatusError as error:
        raise Refused(f"{file.url}: the server answers {error.response.status_code}") from None
    except httpx.HTTPError as error:
        raise Refused(f"{file.url}: {error or type(error).__name__}; the same command again goes on") from None
    except BaseError as error:
        said = " ".join(str(error).partition("Debug source")[0].split())
        raise Refused(f"{file.place}: {type(error).__name__}: {said}") from None
