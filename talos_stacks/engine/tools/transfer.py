"""Read a file over HTTP, and give up within seconds if the server is unreachable, silent or too slow."""

import queue
import threading
from collections.abc import Iterator

import httpx

from talos_stacks.clients.http_clients import blocking_client

_CHUNK_SIZE = 64 * 1024


class UnavailableError(Exception):
    """A download is impossible. The message has the reason, and never the credentials in a URL."""


def read_chunks(url: str, *, timeout: float, limit: int) -> Iterator[bytes]:
    """Yield a file of at most ``limit`` bytes. Raises UnavailableError.

    Each chunk must arrive within ``timeout`` seconds. A thread does the transfer, because the timeouts of httpx cover
    neither name resolution nor a server that sends a byte at a time. No redirect may leave HTTPS.
    """
    host = url.split("/")[2].rpartition("@")[2]
    chunks: queue.SimpleQueue[bytes | Exception] = queue.SimpleQueue()
    stop = threading.Event()

    def transfer() -> None:
        try:
            for chunk in _stream(url, timeout):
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


def _stream(url: str, timeout: float) -> Iterator[bytes]:
    def check(request: httpx.Request) -> None:
        if httpx.URL(url).scheme == "https" and request.url.scheme != "https":
            raise UnavailableError(f"it redirects to {request.url.host} without HTTPS")

    with (
        blocking_client(timeout=2 * timeout, event_hooks={"request": [check]}) as client,
        client.stream("GET", url, headers={"Accept-Encoding": "identity"}, follow_redirects=True) as response,
    ):
        if response.status_code != httpx.codes.OK:
            raise UnavailableError(f"HTTP {response.status_code} for {httpx.URL(url).path}")
        yield from response.iter_raw(_CHUNK_SIZE)  # some servers label a .tar.gz as gzip-encoded
