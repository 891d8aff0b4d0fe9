"""A boot image is validated before its upload, and is stored completely or not at all."""

import hashlib
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import httpx
import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import polling
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.images.upload import list_bucket, remove, upload
from talos_stacks.simulator.image_factory.images import FORMATS, build_image
from tests.lifecycle.snapshots.files import Bucket, bucket
from tests.network import mock_http
from tests.serving import serve_in_thread

pytestmark = pytest.mark.slow

KEYS = {"accessKey": "SCWXXXXXXXXXXXXXXXXX@project", "secretKey": "not-to-be-shown"}
NAME = "talos.qcow2"
IMAGE = (build_image("scaleway-amd64.qcow2") or b"") + bytes(12 << 20)  # large enough for a multipart upload


class Server(ThreadingHTTPServer):
    """A fake Image Factory. ``requested`` has the Range header of each request.

    A full download pauses halfway until ``resume`` is set, and is cut off after ``breaks`` bytes.
    """

    content = IMAGE
    ranges = True
    breaks: int | None = None

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.requested: list[str | None] = []
        self.resume = threading.Event()
        self.resume.set()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}/{NAME}"

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore clients that disconnect early."""


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        byte_range = self.headers["Range"]
        self.server.requested.append(byte_range)
        content = self.server.content
        part = content[:512] if byte_range and self.server.ranges else content
        self.send_response(206 if part is not content else 200)
        self.send_header("Content-Length", str(len(part)))
        if part is not content:
            self.send_header("Content-Range", f"bytes 0-{len(part) - 1}/{len(content)}")
        self.end_headers()
        if byte_range:
            self.wfile.write(part)
            return
        half = len(part) // 2
        self.wfile.write(part[:half])
        assert self.server.resume.wait(60)
        self.wfile.write(part[half : self.server.breaks])

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def factory() -> Iterator[Server]:
    server = Server()
    with serve_in_thread(server):
        yield server


@pytest.fixture
def storage(monkeypatch: pytest.MonkeyPatch) -> Iterator[Bucket]:
    # Credentials in the environment belong to another service, and must be ignored.
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "another")
    monkeypatch.setenv("AWS_SESSION_TOKEN", "another")
    with bucket() as fake:
        yield fake


def file(factory: Server, storage: Bucket) -> ImageFile:
    return ImageFile(factory.url, storage.url, "fr-par", "images", NAME, 20 * 10**9)


@pytest.mark.parametrize("ranges", [True, False])
async def test_image_is_uploaded_once_with_its_checksum(factory: Server, storage: Bucket, ranges: bool) -> None:
    factory.ranges = ranges
    messages: list[str] = []
    checksum = await upload(file(factory, storage), KEYS, messages.append)
    assert checksum == hashlib.sha256(IMAGE).hexdigest()
    assert storage.objects[f"/images/{NAME}"] == IMAGE
    assert storage.objects[f"/images/{NAME}.sha256"].decode() == f"{checksum}  {NAME}\n"
    assert factory.requested == ["bytes=0-511", None] and messages == []

    assert await upload(file(factory, storage), KEYS, messages.append) == checksum
    assert factory.requested[2:] == ["bytes=0-511"]
    assert messages == [f"s3://images/{NAME} is already uploaded ({len(IMAGE)} bytes)"]


async def test_bucket_is_listed(factory: Server, storage: Bucket) -> None:
    assert await list_bucket(storage.url, "fr-par", "images", KEYS) == []
    await upload(file(factory, storage), KEYS, print)
    assert await list_bucket(storage.url, "fr-par", "images", KEYS) == [NAME, f"{NAME}.sha256"]
    storage.exists = False
    assert await list_bucket(storage.url, "fr-par", "images", KEYS) is None


async def test_upload_reports_progress(factory: Server, storage: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(polling, "HEARTBEAT_INTERVAL", 0.01)
    factory.resume.clear()
    messages: list[str] = []

    def report(line: str) -> None:
        messages.append(line)
        if line.startswith("50 %"):
            factory.resume.set()

    await upload(file(factory, storage), KEYS, report)
    assert any(line.startswith("50 % uploaded after ") for line in messages)


async def test_file_with_wrong_size_is_uploaded_again(factory: Server, storage: Bucket) -> None:
    await upload(file(factory, storage), KEYS, print)
    storage.objects[f"/images/{NAME}"] = IMAGE[:-1]
    await upload(file(factory, storage), KEYS, print)
    assert storage.objects[f"/images/{NAME}"] == IMAGE


async def test_wrong_format_is_rejected_before_the_upload(factory: Server, storage: Bucket) -> None:
    factory.content = FORMATS["raw.zst"]()
    with pytest.raises(OperationError) as error:
        await upload(file(factory, storage), KEYS, print)
    expected = f"{factory.url} is compressed with zstd, but only qcow2 can be imported; nothing was uploaded"
    assert str(error.value) == expected
    assert not storage.objects and not storage.parts


async def test_broken_download_leaves_no_file(factory: Server, storage: Bucket) -> None:
    factory.breaks = 8 << 20
    with pytest.raises(OperationError, match="run the same command again to retry"):
        await upload(file(factory, storage), KEYS, print)
    assert not storage.objects
    factory.breaks = None
    await upload(file(factory, storage), KEYS, print)
    assert storage.objects[f"/images/{NAME}"] == IMAGE


async def test_bucket_error_is_one_line_without_the_key(factory: Server, storage: Bucket) -> None:
    storage.refuses = True
    with pytest.raises(OperationError, match=f"^s3://images/{NAME}: ") as error:
        await upload(file(factory, storage), KEYS, print)
    assert KEYS["secretKey"] not in str(error.value) and "\n" not in str(error.value)


async def test_remove_deletes_image_and_checksum_and_is_idempotent(factory: Server, storage: Bucket) -> None:
    await upload(file(factory, storage), KEYS, print)
    await remove(file(factory, storage), KEYS)
    assert not storage.objects
    await remove(file(factory, storage), KEYS)


async def test_interrupted_upload_resumes(factory: Server, storage: Bucket) -> None:
    storage.interruptions = 8
    await upload(file(factory, storage), KEYS, print)
    assert storage.objects[f"/images/{NAME}"] == IMAGE


async def test_first_request_may_take_as_long_as_the_image_factory_builds(monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts = []

    def respond(request: httpx.Request) -> httpx.Response:
        timeouts.append(request.extensions["timeout"]["read"])
        return httpx.Response(404)

    mock_http(monkeypatch, respond)
    file = ImageFile(
        url=f"http://127.0.0.1/{NAME}", endpoint="http://127.0.0.1", region="fr-par", bucket="b", key=NAME, largest=1
    )
    with pytest.raises(OperationError, match="status 404"):
        await upload(file, KEYS, print)
    assert timeouts == [20 * 60]
