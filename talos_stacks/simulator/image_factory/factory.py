"""A fake Image Factory with the real one's URLs, schematic ids and errors. Its images are only file headers.

It serves images only for schematics that were uploaded since it started, or that its registry assumes to exist.
The first request for an image, even a HEAD, waits for its build (``handleImage`` in the real one's internal/frontend).
"""

import json
import logging
import ssl
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, override
from urllib.parse import urlsplit

from talos_stacks.simulator.image_factory import images
from talos_stacks.simulator.image_factory.images import Registry, SchematicError
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.settings import speed

BUILD_WAIT_HEADER = "Lab-Build-Wait"
"""The simulated seconds for which a request has waited for a build. A busy host would distort a client's own clock."""
_BUILD_SECONDS = 40
"""Simulated seconds. The real time is not measured, and the real Image Factory allows 20 minutes."""
_MAX_SCHEMATIC_SIZE = 1 << 20
"""The size limit of a schematic, in bytes."""

_INDEX = "application/vnd.oci.image.index.v1+json"

Response = tuple[HTTPStatus, str, bytes]
Recorder = Callable[..., None]


class Factory:
    """The Image Factory's request handling, independent of HTTP."""

    def __init__(
        self,
        record: Recorder = lambda *_, **__: None,
        registry: Registry | None = None,
        build_seconds: float = _BUILD_SECONDS,
    ) -> None:
        """``record(event, **fields)`` is called for every schematic and image. ``registry`` has the installers."""
        self._registry = registry or Registry()
        self._schematics = self._registry.schematics
        self._record = record
        self._build_seconds = build_seconds
        self._built_at: dict[str, float] = {}

    def post(self, path: str, body: bytes) -> Response:
        """Store a schematic and return its id."""
        if path != "/schematics":
            return _text(HTTPStatus.NOT_FOUND, "404 page not found")
        try:
            text = images.canonicalize(body.decode())
        except (SchematicError, UnicodeDecodeError) as error:
            self._record(JournalEvent.SCHEMATIC_REFUSED, why=str(error))
            return _text(HTTPStatus.BAD_REQUEST, str(error))
        name = images.schematic_id(text)
        self._schematics[name] = text
        self._record(JournalEvent.SCHEMATIC, id=name)
        return _json({"id": name}, HTTPStatus.CREATED)

    def get(self, path: str) -> Response:
        """Serve an image, a schematic, an installer manifest or a listing."""
        parts = path.strip("/").split("/")
        match parts:
            case ["image", schematic, version, name]:
                return self._image(schematic, version, name)
            case ["schematics", schematic] if schematic in self._schematics:
                return HTTPStatus.OK, "application/yaml", self._schematics[schematic].encode()
            case ["v2", installer, schematic, "manifests", version]:
                return self._manifest(f"factory/{installer}/{schematic}:{version}")
            case ["versions"]:
                return _json([f"v{major}.{minor}.0" for major, minor in images.SERVED])
            case ["version", version, "extensions", "official"] if images.served_minor_version(version):
                return _json(
                    [{"name": name, "ref": f"ghcr.io/{name}:{version}"} for name in sorted(images.OFFICIAL_EXTENSIONS)]
                )
            case ["healthz"]:
                return _text(HTTPStatus.OK, "")
        return _text(HTTPStatus.NOT_FOUND, "404 page not found")

    def wait_for_build(self, path: str) -> float:
        """Start an image's build unless an earlier request has. Wait for it, and return the simulated seconds."""
        now = time.monotonic()
        built_at = self._built_at.setdefault(path, now + self._build_seconds / speed())
        remaining = max(built_at - now, 0)
        time.sleep(remaining)
        return remaining * speed()

    def _manifest(self, installer: str) -> Response:
        """Respond as an OCI registry does, depending on whether the installer image exists."""
        if reason := self._registry.pull_error(installer):
            error = {"code": "MANIFEST_UNKNOWN", "message": reason}
            return _json({"errors": [error]}, HTTPStatus.NOT_FOUND)
        index = {"schemaVersion": 2, "mediaType": _INDEX, "manifests": []}
        return HTTPStatus.OK, _INDEX, json.dumps(index).encode()

    def _image(self, schematic: str, version: str, name: str) -> Response:
        if not self._registry.has_schematic(schematic):
            return _text(HTTPStatus.NOT_FOUND, f"schematic ID {schematic!r} not found")
        if not images.served_minor_version(version):
            return _text(HTTPStatus.NOT_FOUND, f"version {version} is not available")
        content = images.build_image(name, schematic, version)
        if content is None:
            return _text(HTTPStatus.NOT_FOUND, f"no image is called {name}")
        self._record(JournalEvent.IMAGE, schematic=schematic, version=version, name=name)
        return HTTPStatus.OK, "application/octet-stream", content


class Handler(BaseHTTPRequestHandler):
    """Serves a Factory over HTTP."""

    protocol_version = "HTTP/1.1"
    timeout = 60

    def __init__(self, factory: Factory, *arguments: Any) -> None:
        self.factory = factory
        super().__init__(*arguments)

    def do_GET(self) -> None:
        self._answer(body=True)

    def do_HEAD(self) -> None:
        self._answer(body=False)

    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length") or 0)
        if length > _MAX_SCHEMATIC_SIZE:
            self.close_connection = True
            return self._send(_text(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "too large"))
        return self._send(self.factory.post(urlsplit(self.path).path, self.rfile.read(length)))

    @override
    def log_message(self, format: str, *args: Any) -> None:
        """Suppress the access log, because the journal records the requests."""

    def _answer(self, *, body: bool) -> None:
        path = urlsplit(self.path).path
        response = self.factory.get(path)
        is_image = response[0] is HTTPStatus.OK and path.startswith("/image/")
        self._send(response, body, self.factory.wait_for_build(path) if is_image else 0)

    def _send(self, response: Response, body: bool = True, build_wait: float = 0) -> None:
        status, content_type, content = response
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(content)))
        if build_wait:
            self.send_header(BUILD_WAIT_HEADER, f"{build_wait:.0f}")
        self.end_headers()
        if body:
            self.wfile.write(content)


class FactoryServer(ThreadingHTTPServer):
    """A threaded HTTP server."""

    @override
    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore clients that disconnect or reject the certificate. They report the error themselves."""
        if not isinstance(error := sys.exception(), OSError):
            logging.getLogger(__name__).error("a request to the Image Factory failed", exc_info=error)


def serve(factory: Factory, host: str, port: int, certificate: Path | None) -> FactoryServer:
    """Start serving in background threads, with TLS if there is a certificate. Close the server to stop."""
    server = FactoryServer((host, port), partial(Handler, factory))
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=partial(server.serve_forever, 0.1), name="image factory", daemon=True).start()
    return server


def _json(value: Any, status: HTTPStatus = HTTPStatus.OK) -> Response:
    return status, "application/json", json.dumps(value).encode()


def _text(status: HTTPStatus, text: str) -> Response:
    return status, "text/plain; charset=utf-8", f"{text}\n".encode()
