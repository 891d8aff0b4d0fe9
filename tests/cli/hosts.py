"""A fake of the GitHub and GitLab APIs for comments and issues."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from tests.serving import serve_in_thread

TOKEN = "a-token-of-the-job"
OWN_USER, OTHER_USER = 41898282, 666
"""The IDs of the token's account, and of somebody else's."""
_MAX_LENGTH = {"github": 65_536, "gitlab": 1_000_000}


@dataclass
class Answer:
    body: Any
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)


def host_of(path: str) -> str:
    return "gitlab" if path.startswith("/projects/") else "github"


@dataclass
class Api:
    """Stores posted items by collection path, and records the requests and their tokens.

    On GitHub, the token is that of a job. It may change other users' items, as a token with write access can.
    """

    url: str = ""
    texts: dict[str, list[dict[str, Any]]] = field(default_factory=dict)
    calls: list[tuple[str, str]] = field(default_factory=list)
    tokens: set[str] = field(default_factory=set)
    viewer: dict[str, Any] | None = field(default_factory=lambda: {"data": {"viewer": {"databaseId": OWN_USER}}})
    """The answer of GitHub's GraphQL API, or None if a proxy does not pass it."""

    def add(self, path: str, user: int | None, **fields: Any) -> dict[str, Any]:
        """Store an item that this user wrote. GitLab does not show the token one that is ``internal``."""
        number = 7 + sum(map(len, self.texts.values()))
        author_key, number_key = ("author", "iid") if host_of(path) == "gitlab" else ("user", "number")
        author = {"id": user, "login": "github-actions[bot]" if user == OWN_USER else "github-actions"}
        item = {"id": number, author_key: author if user else None, **fields}
        if path.endswith("/issues"):
            item |= {"id": 90_000 + number, number_key: number}
        self.texts.setdefault(path, []).append(item)
        return item

    def answer(self, method: str, target: str, headers: Message, body: dict[str, Any]) -> Answer:
        """Handle a request."""
        path, query = urlsplit(target).path, dict(parse_qsl(urlsplit(target).query))
        self.calls.append((method, path))
        self.tokens.add(headers.get("PRIVATE-TOKEN") or headers["Authorization"].removeprefix("Bearer "))
        if path == "/user" and "PRIVATE-TOKEN" in headers:
            return Answer({"id": OWN_USER})
        if path == "/user":
            return Answer({"message": "Resource not accessible by integration"}, 403)
        if (method, path) == ("POST", "/graphql"):
            return Answer(self.viewer) if self.viewer else Answer({"message": "Not Found"}, 404)
        if len(body.get("body") or body.get("description") or "") > _MAX_LENGTH[host_of(path)]:
            return Answer({"message": "Body is too long"}, 422)
        if method == "GET":
            return self._page(path, query)
        if method == "POST":
            return Answer(self.add(path, OWN_USER, **body), 201)
        return self._update(path, body)

    def _page(self, path: str, query: dict[str, str]) -> Answer:
        items = [item for item in self.texts.get(path, []) if item.get("state") != "closed"]
        if host_of(path) == "gitlab" or path.endswith("/issues"):
            items.reverse()  # the newest first
        size, page = min(int(query.get("per_page", 20)), 100), int(query.get("page", 1))
        # GitLab paginates before it removes what the token cannot read (lib/api/notes.rb).
        answer = Answer([item for item in items[(page - 1) * size : page * size] if not item.get("internal")])
        if len(items) > page * size:
            answer.headers["Link"] = f'<{self.url}{path}?{urlencode(query | {"page": page + 1})}>; rel="next"'
        return answer

    def _update(self, path: str, body: dict[str, Any]) -> Answer:
        for items in self.texts.values():
            for item in items:
                if path.endswith(f"/{item.get('number') or item.get('iid') or item['id']}"):
                    item.update(body)
                    return Answer(item)
        return Answer({"message": "Not Found"}, 404)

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
            answer = api.answer(self.command, self.path, self.headers, body)
            content = json.dumps(answer.body).encode()
            self.send_response(answer.status)
            for name, value in (answer.headers | {"Content-Length": str(len(content))}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_PUT = do_PATCH = _handle  # noqa: N815 - http.server requires these names

    with serve_in_thread(HTTPServer(("127.0.0.1", 0), Handler)) as api.url:
        yield api
