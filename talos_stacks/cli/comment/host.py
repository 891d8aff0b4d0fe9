"""The API of GitHub and of GitLab, as far as comments and issues go: the same calls under other names."""

import json
import ssl
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Self
from urllib.parse import quote

import httpx

_PAGE = 100  # the most that a list has at once
_LONGEST = 200  # characters of what an answer says


class HostError(Exception):
    """What is missing, or what the host has against it; never with the token."""


@dataclass(frozen=True)
class Texts:
    """A kind of text there. ``one`` is the path of a single one, with ``{id}``, which a list has under ``key``."""

    all: str
    one: str
    key: str
    body: str
    change: str
    """The method that replaces a text."""
    open: str = ""
    """The word for issues that are not closed."""


class Host:
    """A context manager for the calls; every method raises HostError and returns what was done."""

    def __init__(self, api: str, headers: Mapping[str, str], comments: Texts | None, issues: Texts) -> None:
        """``comments`` are None where the pipeline runs for no merge request."""
        self._comments, self._issues = comments, issues
        self._http = httpx.Client(base_url=api, headers=dict(headers), verify=ssl.create_default_context(), timeout=20)

    def __enter__(self) -> Self:
        """Begin."""
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connection."""
        self._http.close()

    def comment(self, text: str) -> str:
        """Write a comment in place of the one with the same first line."""
        if self._comments is None:
            raise HostError("this pipeline runs for no merge request: name an issue with --issue")
        first = text.splitlines()[0]
        earlier = (each for each in self._list(self._comments) if str(each["body"]).startswith(first))
        return self._put(self._comments, next(earlier, None), {"body": text}, "comment")

    def issue(self, title: str, text: str) -> str:
        """Write the text of the open issue of a title; an empty one closes it."""
        there = next((each for each in self._list(self._issues) if _is_titled(each, title)), None)
        if text.strip():
            return self._put(self._issues, there, {"title": title, self._issues.body: text}, "issue")
        if there is None:
            return "there is no such issue, and nothing to say"
        # Each of them takes its own word, and leaves the other's out.
        self._put(self._issues, there, {"state": "closed", "state_event": "close"}, "issue")
        return "closed the issue"

    def _put(self, texts: Texts, there: Mapping[str, Any] | None, content: Mapping[str, str], what: str) -> str:
        if there is None:
            self._call("POST", texts.all, json=content)
            return f"wrote a new {what}"
        self._call(texts.change, texts.one.format(id=there[texts.key]), json=content)
        return f"replaced the {what} of before"

    def _list(self, texts: Texts) -> Iterator[Mapping[str, Any]]:
        page, query = 1, {"state": texts.open} if texts.open else {}
        while True:
            found = self._call("GET", texts.all, params={**query, "per_page": _PAGE, "page": page}).json()
            yield from found
            if len(found) < _PAGE:
                return
            page += 1

    def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        try:
            answer = self._http.request(method, path, **options)
        except httpx.HTTPError as error:
            raise HostError(f"{self._http.base_url} does not answer: {type(error).__name__}") from None
        if answer.is_error:
            raise HostError(f"{method} {path}: {answer.status_code} {' '.join(answer.text.split())[:_LONGEST]}")
        return answer


def _is_titled(found: Mapping[str, Any], title: str) -> bool:
    """GitHub lists pull requests among the issues."""
    return found["title"] == title and "pull_request" not in found


def host_of(environment: Mapping[str, str]) -> Host:
    """Return the host that a pipeline runs on; raises HostError with what its environment lacks."""
    if environment.get("GITHUB_ACTIONS"):
        return _github(environment)
    if environment.get("GITLAB_CI"):
        return _gitlab(environment)
    raise HostError("this is no pipeline of GitHub or GitLab: neither GITHUB_ACTIONS nor GITLAB_CI is set")


def _github(environment: Mapping[str, str]) -> Host:
    headers = {"Authorization": f"Bearer {_needed(environment, 'GITHUB_TOKEN')}"}
    issues = f"/repos/{_needed(environment, 'GITHUB_REPOSITORY')}/issues"
    event = json.loads(Path(_needed(environment, "GITHUB_EVENT_PATH")).read_text(encoding="utf-8"))
    request = (event.get("pull_request") or {}).get("number")
    comments = Texts(f"{issues}/{request}/comments", f"{issues}/comments/{{id}}", "id", "body", "PATCH")
    return Host(
        _needed(environment, "GITHUB_API_URL"),
        headers,
        comments if request else None,
        Texts(issues, f"{issues}/{{id}}", "number", "body", "PATCH", "open"),
    )


def _gitlab(environment: Mapping[str, str]) -> Host:
    project = f"/projects/{quote(_needed(environment, 'CI_PROJECT_ID'), safe='')}"
    notes = f"{project}/merge_requests/{environment.get('CI_MERGE_REQUEST_IID')}/notes"
    comments = Texts(notes, f"{notes}/{{id}}", "id", "body", "PUT")
    return Host(
        _needed(environment, "CI_API_V4_URL"),
        {"PRIVATE-TOKEN": _needed(environment, "GITLAB_TOKEN")},
        comments if environment.get("CI_MERGE_REQUEST_IID") else None,
        Texts(f"{project}/issues", f"{project}/issues/{{id}}", "iid", "description", "PUT", "opened"),
    )


def _needed(environment: Mapping[str, str], name: str) -> str:
    value = environment.get(name)
    if not value:
        raise HostError(f"{name} is not set in this job")
    return value
