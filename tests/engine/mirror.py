"""A mirror of GitHub's releases on a loopback address, with archives in each project's layout."""

import hashlib
import io
import tarfile
import threading
import zipfile
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.serving import serve_in_thread


class Mirror(ThreadingHTTPServer):
    """Serves ``files`` by path. A value is the content, or a function that writes the whole response."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.files, self.requests, self.authorizations = {}, [], []
        self.closing = threading.Event()

    def publish(self, folder, checksums_name, archives):
        """Add a release's archives and their checksum file."""
        self.files |= {f"{folder}/{name}": content for name, content in archives.items()}
        lines = (checksum_line(name, content) for name, content in archives.items())
        self.files[f"{folder}/{checksums_name}"] = "".join(lines).encode()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        self.server.authorizations.append(self.headers["Authorization"])
        answer = self.server.files.get(self.path, lambda request: request.reply(404))
        with suppress(ConnectionError):  # the client gave up
            answer(self) if callable(answer) else self.reply(200, answer)

    def reply(self, status, content=b"", length=None, headers=()):
        self.send_response(status)
        for name, value in (("Content-Length", length or len(content)), *headers):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


@contextmanager
def running_mirror(tls=None):
    """Serve until the block ends, over HTTPS if there is a server context."""
    mirror = Mirror()
    if tls:
        mirror.socket = tls.wrap_socket(mirror.socket, server_side=True)
        mirror.url = mirror.url.replace("http", "https")
    with serve_in_thread(mirror):
        try:
            yield mirror
        finally:
            mirror.closing.set()


def enter_project(folder, monkeypatch):
    """Change to a new project, so that nothing is recorded in the checkout. Return the path of its record."""
    (folder / "patches").mkdir(parents=True)
    (folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    monkeypatch.chdir(folder)
    return folder / "talos-stacks.sum"


def checksum_line(name, content):
    return f"{hashlib.sha256(content).hexdigest()}  {name}\n"


def printing(text):
    """Return a program that prints ``text``."""
    return f"#!/bin/sh\necho {text}\n".encode()


def archive(name, files, links=(), mode=0o6777):
    """Return a .zip or .tar.gz with regular files and, in a .tar.gz, symbolic links."""
    result = io.BytesIO()
    if name.endswith(".zip"):
        with zipfile.ZipFile(result, "w") as zipped:
            for path, content in files.items():
                zipped.writestr(path, content)
        return result.getvalue()
    with tarfile.open(fileobj=result, mode="w:gz") as tar:
        for path, target in links:
            link = tarfile.TarInfo(path)
            link.type, link.linkname = tarfile.SYMTYPE, target
            tar.addfile(link)
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size, member.mode = len(content), mode
            tar.addfile(member, io.BytesIO(content))
    return result.getvalue()
