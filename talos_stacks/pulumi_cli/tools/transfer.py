"""Read a file over HTTP, and give up within seconds if the server is unreachable, silent or too slow."""

import queue
import threading
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_address

import httpx

from talos_stacks.clients.http_clients import blocking_client

_CHUNK_SIZE = 64 * 1024


class UnavailableError(Exception):
    """A download is impossible. The message has the reason, and never the credentials in a URL."""


def read_chunks(url: str, *, timeout: float, limit: int, secure_only: bool = False) -> Iterator[bytes]:
    """Yield a file of at most ``limit`` bytes. Raises UnavailableError.

    Each chunk must arrive within ``timeout`` seconds. A thread does the transfer, because the timeouts of httpx cover
    neither name resolution nor a server that sends a byte at a time. ``secure_only`` also applies to redirects.
    """
    host = url.split("/")[2].rpartition("@")[2]
    chunks: queue.SimpleQueue[bytes | Exception] = queue.SimpleQueue()
    stop = threading.Event()

    def transfer() -> None:
        try:
            for chunk in _stream(url, timeout, secure_only):
                if stop.is_set():
                    return
                chunks.put(chunk)
            chunks.put(b"")
        except Exception as error:  # unusable proxy and CA variables raise more than the errors of httpx
            chunks.put(error)

    threading.Thread(target=transfer, daemon=True).start()
    try:
        while chunk := chunks.get(timeout=timeout):
            if isinstance(chunk, Exception):
                raise UnavailableError(f"{host}: {str(chunk) or type(chunk).__name__}")
            if (limit := limit - len(chunk)) < 0:
                raise UnavailableError(f"{host}: the file is too large")
            yield chunk
    except queue.Empty:
        raise UnavailableError(f"{host}: less than {_CHUNK_SIZE // 1024} KiB arrived in {timeout:g} s") from None
    finally:
        stop.set()


def is_secure(url: httpx.URL) -> bool:
    """Return whether nobody on the network can change the response from a URL."""
    with suppress(ValueError):
        if ip_address(url.host).is_loopback:
            return True
    return url.scheme == "https" or url.host == "localhost"


def _stream(url: str, timeout: float, secure_only: bool) -> Iterator[bytes]:
    def check(request: httpx.Request) -> None:
        if secure_only and not is_secure(request.url):
            raise UnavailableError(f"{request.url.path} has no pinned checksum, so it must be served over HTTPS")

    with (
        blocking_client(timeout=2 * timeout, event_hooks={"request": [check]}) as client,
        client.stream("GET", url, headers={"Accept-Encoding": "identity"}, follow_redirects=True) as response,
    ):
        if response.status_code != httpx.codes.OK:
            raise UnavailableError(f"HTTP {response.status_code} for {httpx.URL(url).path}")
        yield from response.iter_raw(_CHUNK_SIZE)  # some servers label a .tar.gz as gzip-encoded
