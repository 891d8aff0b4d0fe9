"""Read and replay the recordings in `recorded/`.

They come from Keystone 30, Nova 34, Neutron 29, Cinder 29 and Octavia 19 with default policies and a user with the role
`member`. `plugin-refusals` has requests of the provider plugin 5.5.1, `doctor` those of that command, and the others
those of the kubeadm removal.
"""

import json
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.network import mock_http

FOLDER = Path(__file__).with_name("recorded")
NAMES = sorted(path.stem for path in FOLDER.glob("*.json") if path.stem not in ("doctor", "plugin-refusals"))
Call = dict[str, Any]


def load(name: str) -> Any:
    """Return a recording."""
    return json.loads((FOLDER / f"{name}.json").read_text())


def is_login(call: Call) -> bool:
    return call["url"].endswith("/v3/auth/tokens")


def response_of(call: Call) -> httpx.Response:
    """Return a recorded response. The recordings have no headers, so a login gets a token here."""
    headers = {"X-Subject-Token": "token"} if "url" in call and is_login(call) else {}
    content = b"" if call["answer"] == "" else json.dumps(call["answer"]).encode()
    return httpx.Response(call["status"], content=content, headers=headers)


def replay(monkeypatch: pytest.MonkeyPatch, calls: list[Call]) -> list[Call]:
    """Require exactly these requests, in order, and return the list of those that are still outstanding."""
    outstanding = list(calls)

    def respond(request: httpx.Request) -> httpx.Response:
        assert outstanding, f"not recorded: {request.method} {request.url}"
        call = outstanding.pop(0)
        assert (request.method, str(request.url)) == (call["method"], call["url"])
        assert json.loads(request.content or b"null") == call["body"]
        return response_of(call)

    mock_http(monkeypatch, respond)
    return outstanding
