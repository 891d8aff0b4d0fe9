"""A boot image is looked at before it is uploaded, and is in the bucket whole or not at all."""

import hashlib
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from talos_stacks.clients.talos import polling as waiting
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.images.upload import remove, upload
from talos_stacks.simulator.images import FORMATS, image
from tests.lifecycle.snapshots.files import Bucket, bucket
from tests.serving import served

KEYS = {"accessKey": "SCWXXXXXXXXXXXXXXXXX@project", "secretKey": "not-to-be-shown"}
NAME = "talos.qcow2"
IMAGE = (image("scaleway-amd64.qcow2") or b"") + bytes(12 << 20)  # more than one part


class Server(ThreadingHTTPServer):
    """What the Image Factory answers. ``asked`` are the ranges; ``breaks`` after so many bytes of a whole answer.

    The second half of that comes when ``goes_on`` is set.
    """

    content = IMAGE
    ranges = True
    breaks: int | None = None

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked: list[str | None] = []
        self.goes_on = threading.Event()
        self.goes_on.set()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}/{NAME}"

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A client that has seen enough goes away."""


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        wanted = self.headers["Range"]
        self.server.asked.append(wanted)
        content = self.server.content
        part = content[:512] if wanted and self.server.ranges else content
        self.send_response(206 if part is not content else 200)
        self.send_header("Content-Length", str(len(part)))
        if part is not content:
            self.send_header("Content-Range", f"bytes 0-{len(part) - 1}/{len(content)}")
        self.end_headers()
        if wanted:
            self.wfile.write(part)
            return
        half = len(part) // 2
        self.wfile.write(part[:half])
        assert self.server.goes_on.wait(60)
        self.wfile.write(part[half : self.server.breaks])

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def factory() -> Iterator[Server]:
    server = Server()
    with served(server):
        yield server


@pytest.fixture
def storage(monkeypatch: pytest.MonkeyPatch) -> Iterator[Bucket]:
    # What the shell has is of another service.
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "another")
    monkeypatch.setenv("AWS_SESSION_TOKEN", "another")
    monkeypatch.setenv("AWS_ALLOW_HTTP", "true")
    with bucket() as found:
        yield found


def file(factory: Server, storage: Bucket) -> ImageFile:
    return ImageFile(factory.url, storage.url, "fr-par", "images", NAME, 20 * 10**9)


@pytest.mark.parametrize("ranges", [True, False])
async def test_an_image_is_uploaded_once_with_its_checksum(factory: Server, storage: Bucket, ranges: bool) -> None:
    factory.ranges = ranges
    said: list[str] = []
    checksum = await upload(file(factory, storage), KEYS, said.append)
    assert checksum == hashlib.sha256(IMAGE).hexdigest()
    assert storage.objects[f"/images/{NAME}"] == IMAGE
    assert storage.objects[f"/images/{NAME}.sha256"].decode() == f"{checksum}  {NAME}\n"
    assert factory.asked == ["bytes=0-511", None] and said == []

    assert await upload(file(factory, storage), KEYS, said.append) == checksum
    assert factory.asked[2:] == ["bytes=0-511"]
    assert said == [f"s3://images/{NAME} is there already, with {len(IMAGE)} bytes"]


async def test_an_upload_says_how_far_it_is(factory: Server, storage: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(waiting, "SAY_EVERY", 0.01)
    factory.goes_on.clear()
    said: list[str] = []

    def report(line: str) -> None:
        said.append(line)
        if line.startswith("50 %"):
            factory.goes_on.set()

    await upload(file(factory, storage), KEYS, report)
    assert any(line.startswith("50 % uploaded after ") for line in said)


async def test_a_file_of_another_size_is_uploaded_anew(factory: Server, storage: Bucket) -> None:
    await upload(file(factory, storage), KEYS, print)
    storage.objects[f"/images/{NAME}"] = IMAGE[:-1]
    await upload(file(factory, storage), KEYS, print)
    assert storage.objects[f"/images/{NAME}"] == IMAGE


async def test_a_wrong_form_is_refused_before_anything_is_uploaded(factory: Server, storage: Bucket) -> None:
    factory.content = FORMATS["raw.zst"]()
    with pytest.raises(Refused) as error:
        await upload(file(factory, storage), KEYS, print)
    told = f"{factory.url} is compressed with zstd, and only qcow2 can be imported; nothing was uploaded"
    assert str(error.value) == told
    assert not storage.objects and not storage.parts


async def test_a_download_that_breaks_leaves_no_file(factory: Server, storage: Bucket) -> None:
    factory.breaks = 8 << 20
    with pytest.raises(Refused, match="the same command again goes on"):
        await upload(file(factory, storage), KEYS, print)
    assert not storage.objects
    factory.breaks = None
    await upload(file(factory, storage), KEYS, print)
    assert storage.objects[f"/images/{NAME}"] == IMAGE


async def test_a_bucket_that_refuses_is_one_sentence_without_a_key(factory: Server, storage: Bucket) -> None:
    storage.refuses = True
    with pytest.raises(Refused, match=f"^s3://images/{NAME}: ") as error:
        await upload(file(factory, storage), KEYS, print)
    assert KEYS["secretKey"] not in str(error.value) and "\n" not in str(error.value)


async def test_a_file_is_taken_away_with_its_checksum_and_one_that_is_gone_is_no_error(
    factory: Server, storage: Bucket
) -> None:
    await upload(file(factory, storage), KEYS, print)
    await remove(file(factory, storage), KEYS)
    assert not storage.objects
    await remove(file(factory, storage), KEYS)
