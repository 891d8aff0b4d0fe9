"""A fake of the GitHub and GitLab APIs for comments and issues."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.parse import urlsplit

from tests.serving import serve_in_thread

TOKEN = "a-token-of-the-job"


@dataclass
class Api:
    """Stores posted items by collection path, and records the requests and their tokens."""

    url: str = ""
    texts: dict[str, list[dict[str, Any]]] = field(default_factory=dict)
    calls: list[tuple[str, str]] = field(default_factory=list)
    tokens: set[str] = field(default_factory=set)

    def answer(self, method: str, path: str, headers: Message, body: dict[str, Any]) -> Any:
        """Handle a request. An update requires that exactly one item exists."""
        self.calls.append((method, path))
        self.tokens.add(headers.get("PRIVATE-TOKEN") or headers["Authorization"].removeprefix("Bearer "))
        if method == "GET":
            return [item for item in self.texts.get(path, []) if item.get("state") != "closed"]
        if method == "POST":
            created = {"id": 7, "number": 7, "iid": 7, **body}
            self.texts.setdefault(path, []).append(created)
            return created
        (existing,) = (item for texts in self.texts.values() for item in texts)
        existing |= body
        return existing

    def github(self, event: str) -> dict[str, str]:
        """Return the variables of a GitHub Actions job. ``event`` is the path of its event file."""
        return {
            "GITHUB_ACTIONS": "true",
            "GITHUB_API_URL": self.url,
            "GITHUB_REPOSITORY": "we/clusters",
            "GITHUB_EVENT_PATH": event,
            "GITHUB_TOKEN": TOKEN,
        }

    def gitlab(self) -> dict[str, str]:
        """Return the variables of a GitLab CI job."""
        return {
            "GITLAB_CI": "true",
            "CI_API_V4_URL": self.url,
            "CI_PROJECT_ID": "12",
            "CI_MERGE_REQUEST_IID": "3",
            "GITLAB_TOKEN": TOKEN,
        }


@contextmanager
def serving() -> Iterator[Api]:
    """Serve the API on localhost."""
    api = Api()

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, format: str, *args: Any) -> None:
            """Disable request logging."""

        def _handle(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length") or 0)) or "{}")
            answer = json.dumps(api.answer(self.command, urlsplit(self.path).path, self.headers, body)).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        do_GET = do_POST = do_PUT = do_PATCH = _handle  # noqa: N815 - http.server requires these names

    with serve_in_thread(HTTPServer(("127.0.0.1", 0), Handler)) as api.url:
        yield api
