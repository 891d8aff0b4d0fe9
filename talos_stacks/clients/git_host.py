"""A client for comments and issues on GitHub and GitLab. It changes only those that its token's user wrote."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote

import httpx

from talos_stacks.clients.http_clients import blocking_client
from talos_stacks.clients.rejected_logins import describe_rejection
from talos_stacks.core.errors import CliError
from talos_stacks.core.secrets.masking import masked_line

_JOB_ACCOUNT = "github-actions[bot]"
"""The author of everything that a workflow writes with its own token. No user can have that name."""
_PAGE_SIZE = 100  # the maximum that both APIs allow
_MAX_ERROR_LENGTH = 200  # characters of an error response to show


class GitHostError(CliError):
    """A CI variable is missing, or the API returned an error. The message never contains the token."""


@dataclass(frozen=True)
class Collection:
    """The API paths and field names of one collection: comments or issues."""

    list_path: str
    item_path: str
    """The path of one item, with an ``{id}`` field."""
    id_key: str
    body_key: str
    update_method: str
    open_state: str = ""
    """The ``state`` filter that selects open issues."""


@dataclass(frozen=True)
class Dialect:
    """What differs between the hosts for both collections."""

    author_key: str
    max_length: int
    """The most characters that a comment or an issue can have."""
    graphql_url: str = ""
    """Where to ask for the token's user, if ``GET /user`` does not work for every token."""


class GitHostClient:
    """A client for one repository, used as a context manager. Its methods return a summary or raise GitHostError."""

    def __init__(
        self, api: str, headers: Mapping[str, str], comments: Collection | None, issues: Collection, dialect: Dialect
    ) -> None:
        """``comments`` is None if the pipeline does not run for a merge request."""
        self._comments, self._issues, self._dialect = comments, issues, dialect
        self.max_length = dialect.max_length
        self._http = blocking_client(base_url=api, headers=dict(headers), timeout=20)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._http.close()

    def comment(self, text: str) -> str:
        """Post a comment, or update the token's own with the same first line."""
        if self._comments is None:
            raise GitHostError("this pipeline does not run for a merge request; name an issue with --issue")
        earlier = [item for item in self._list_own(self._comments) if first_line(item["body"]) == first_line(text)]
        return self._upsert(self._comments, earlier, {"body": text}, "comment")

    def issue(self, title: str, text: str) -> str:
        """Create or update the token's own open issue with a title. An empty text closes it."""
        existing = [item for item in self._list_own(self._issues) if _has_title(item, title)]
        if text.strip():
            return self._upsert(self._issues, existing, {"title": title, self._issues.body_key: text}, "issue")
        if not existing:
            return "this token has no open issue with this title, and the text is empty; nothing to do"
        # GitHub reads `state` and GitLab reads `state_event`. Each ignores the other.
        self._upsert(self._issues, existing, {"state": "closed", "state_event": "close"}, "issue")
        return "closed the issue"

    def get(self, path: str, **query: str) -> httpx.Response:
        """Read any other path of the API. A redirect to another host, as for a download, does not get the token."""
        return self._call("GET", path, params=query, follow_redirects=True)

    def _upsert(
        self, collection: Collection, existing: Sequence[Mapping[str, Any]], content: Mapping[str, str], noun: str
    ) -> str:
        if not existing:
            self._call("POST", collection.list_path, json=content)
            return f"created the {noun}"
        for item in existing:  # Two jobs at once can each create one, and neither may keep an outdated text.
            self._call(collection.update_method, collection.item_path.format(id=item[collection.id_key]), json=content)
        return f"updated the existing {noun}"

    def _list_own(self, collection: Collection) -> Iterator[Mapping[str, Any]]:
        """Yield the items that the token's user wrote. Any other author could rewrite or close theirs."""
        key, user = self._identity()
        query = httpx.QueryParams(per_page=_PAGE_SIZE)
        if collection.open_state:
            query = query.set("state", collection.open_state)
        while True:
            response = self._call("GET", collection.list_path, params=query)
            for item in response.json():
                author = item[self._dialect.author_key]  # null for a deleted account
                if author and author.get(key) == user:
                    yield item
            # A short page need not be the last: GitLab removes the notes that the token cannot read from each page.
            if "next" not in response.links:
                return
            query = httpx.URL(response.links["next"]["url"]).params

    def _identity(self) -> tuple[str, int | str]:
        """Return a key of an item's author, and its value for the account that the token acts as."""
        response = self._send("GET", "/user")
        if not self._dialect.graphql_url or response.status_code != HTTPStatus.FORBIDDEN:
            return "id", int(_require_success("GET", "/user", response).json()["id"])
        # GitHub rejects that request for the token of a job or an app. `viewer` is their bot account, and its
        # `databaseId` is the ID that the REST API shows as the author.
        response = self._send("POST", self._dialect.graphql_url, json={"query": "query { viewer { databaseId } }"})
        if response.status_code in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):  # a proxy may pass only the REST API
            return "login", _JOB_ACCOUNT
        try:
            return "id", int(response.json()["data"]["viewer"]["databaseId"])
        except ValueError, LookupError, TypeError:  # GraphQL reports errors with the status 200
            raise GitHostError(
                f"cannot find out whose token this is: {masked_line(response.text, _MAX_ERROR_LENGTH)}"
            ) from None

    def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        return _require_success(method, path, self._send(method, path, **options))

    def _send(self, method: str, path: str, **options: Any) -> httpx.Response:
        try:
            return self._http.request(method, path, **options)
        except httpx.HTTPError as error:
            raise GitHostError(f"cannot reach {self._http.base_url}: {type(error).__name__}") from None


def _require_success(method: str, path: str, response: httpx.Response) -> httpx.Response:
    if response.is_error:
        message = f"{method} {path}: {response.status_code} {masked_line(response.text, _MAX_ERROR_LENGTH)}"
        if response.status_code == HTTPStatus.UNAUTHORIZED:
            message = describe_rejection(message, "the job's GITHUB_TOKEN or GITLAB_TOKEN")
        raise GitHostError(message)
    return response


def first_line(text: str) -> str:
    """Return the line that identifies a comment. The hosts may remove the white space around a text."""
    return text.strip().partition("\n")[0].strip()


def _has_title(issue: Mapping[str, Any], title: str) -> bool:
    """GitHub lists pull requests among the issues, so those are excluded."""
    return issue["title"] == title and "pull_request" not in issue


def client_for_ci(environment: Mapping[str, str]) -> GitHostClient:
    """Return a client for the CI system that this runs in. Raises GitHostError if a variable is missing."""
    if environment.get("GITHUB_ACTIONS"):
        return _github(environment)
    if environment.get("GITLAB_CI"):
        return _gitlab(environment)
    raise GitHostError("not running in GitHub Actions or GitLab CI: neither GITHUB_ACTIONS nor GITLAB_CI is set")


def _github(environment: Mapping[str, str]) -> GitHostClient:
    headers = {"Authorization": f"Bearer {require_variable(environment, 'GITHUB_TOKEN')}"}
    issues = f"/repos/{require_variable(environment, 'GITHUB_REPOSITORY')}/issues"
    event = json.loads(Path(require_variable(environment, "GITHUB_EVENT_PATH")).read_text(encoding="utf-8"))
    pull_request = (event.get("pull_request") or {}).get("number")
    comments = Collection(f"{issues}/{pull_request}/comments", f"{issues}/comments/{{id}}", "id", "body", "PATCH")
    api = require_variable(environment, "GITHUB_API_URL").rstrip("/")
    return GitHostClient(
        api,
        headers,
        comments if pull_request else None,
        Collection(issues, f"{issues}/{{id}}", "number", "body", "PATCH", "open"),
        Dialect("user", 65_536, f"{api.removesuffix('/v3')}/graphql"),  # Enterprise Server has /api/v3 and /api/graphql
    )


def _gitlab(environment: Mapping[str, str]) -> GitHostClient:
    project = f"/projects/{quote(require_variable(environment, 'CI_PROJECT_ID'), safe='')}"
    notes = f"{project}/merge_requests/{environment.get('CI_MERGE_REQUEST_IID')}/notes"
    comments = Collection(notes, f"{notes}/{{id}}", "id", "body", "PUT")
    return GitHostClient(
        require_variable(environment, "CI_API_V4_URL"),
        {"PRIVATE-TOKEN": require_variable(environment, "GITLAB_TOKEN")},
        comments if environment.get("CI_MERGE_REQUEST_IID") else None,
        Collection(f"{project}/issues", f"{project}/issues/{{id}}", "iid", "description", "PUT", "opened"),
        Dialect("author", 1_000_000),
    )


def require_variable(environment: Mapping[str, str], name: str) -> str:
    """Return a variable of the CI job. Raises GitHostError if it is missing."""
    value = environment.get(name)
    if not value:
        raise GitHostError(f"{name} is not set in this job")
    return value
