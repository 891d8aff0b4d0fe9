"""A fake of the API of GitHub Actions."""

import io
import json
import zipfile
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

PLANNING, APPLYING = "100", "200"


@dataclass
class Actions:
    """The runs of a repository, and the artifact of the one that made the plans."""

    plan: str = ""
    origin: dict[str, Any] = field(default_factory=dict)
    reviews: list[dict[str, Any]] = field(default_factory=list)
    workflows: list[dict[str, str]] = field(default_factory=list)
    is_expired: bool = False

    def answer(self, path: str, query: str) -> Any:
        if path == f"runs/{PLANNING}/artifacts":
            is_found = parse_qs(query)["name"] == [f"plans-{self.plan}"]
            return {"artifacts": [{"id": 5, "expired": self.is_expired}] if is_found else []}
        return {
            "workflows": {"workflows": self.workflows},
            f"runs/{PLANNING}": self.origin,
            f"runs/{PLANNING}/approvals": self.reviews,
            f"runs/{APPLYING}": {"workflow_id": 1},
        }[path]


def serve(actions: Actions) -> HTTPServer:
    class Handler(BaseHTTPRequestHandler):
        def log_message(self, format: str, *args: Any) -> None:
            """Disable request logging."""

        def do_GET(self) -> None:
            url = urlsplit(self.path)
            path = url.path.removeprefix("/repos/we/clusters/actions/")
            content = io.BytesIO()
            self.send_response(302 if path == "artifacts/5/zip" else 200)
            if path == "artifacts/5/zip":
                self.send_header("Location", "/storage")
            elif path == "/storage":
                with zipfile.ZipFile(content, "w") as archive:
                    archive.writestr("plan-prod.json", "the reviewed plan")
                    archive.writestr("Pulumi.prod.yaml", "no plan")
            else:
                content.write(json.dumps(actions.answer(path, url.query)).encode())
            self.end_headers()
            self.wfile.write(content.getvalue())

    return HTTPServer(("127.0.0.1", 0), Handler)
