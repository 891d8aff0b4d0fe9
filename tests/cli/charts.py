"""A fake Helm repository: an index and small chart archives, served over HTTP."""

import hashlib
import io
import tarfile
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import TracebackType
from typing import Any

import yaml


class _QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        """Disable request logging."""


class Charts:
    """Serves a folder on localhost, as a context manager."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._entries: dict[str, list[dict[str, Any]]] = {}
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), partial(_QuietHandler, directory=str(folder)))
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def __enter__(self) -> Charts:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._server.shutdown()
        self._server.server_close()

    def add(self, name: str, version: str = "1.0.0", /, **files: str) -> dict[str, Any]:
        """Publish a chart and return its stack file entry. ``files`` are templates, plus ``crds`` and ``values``."""
        metadata = {"apiVersion": "v2", "name": name, "version": version}
        contents = {"Chart.yaml": yaml.safe_dump(metadata), "values.yaml": files.pop("values", "")}
        contents |= {"crds/all.yaml": crds} if (crds := files.pop("crds", "")) else {}
        contents |= {f"templates/{template}.yaml": text for template, text in files.items()}
        archive = self._folder / f"{name}-{version}.tgz"
        with tarfile.open(archive, "w:gz") as packed:
            for path, text in contents.items():
                entry = tarfile.TarInfo(f"{name}/{path}")
                entry.size = len(text.encode())
                packed.addfile(entry, io.BytesIO(text.encode()))
        digest = hashlib.sha256(archive.read_bytes()).hexdigest()
        self._entries.setdefault(name, []).append({**metadata, "urls": [archive.name], "digest": digest})
        (self._folder / "index.yaml").write_text(yaml.safe_dump({"apiVersion": "v1", "entries": self._entries}))
        return {"repository": self.url, "version": version, "digest": f"sha256:{digest}"}
