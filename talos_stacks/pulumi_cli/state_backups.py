"""Find the backups that Pulumi keeps next to a state: one per update, and one from before the last write."""

import gzip
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from itertools import islice
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import obstore
from obstore.store import LocalStore, S3Store, from_url

from talos_stacks.findings import plural
from talos_stacks.project import PROJECT


@dataclass(frozen=True)
class StateBackup:
    """A readable backup of a stack's state."""

    name: str
    written: datetime
    deployment: dict[str, Any] = field(repr=False)
    """The state, with its secrets encrypted."""

    @property
    def resources(self) -> int:
        """The number of resources in the backup."""
        return len(self.deployment.get("resources") or ())

    def __str__(self) -> str:
        return f"{self.timestamp} with {plural(self.resources, 'resource')}"

    @property
    def timestamp(self) -> str:
        """The time of the backup in UTC, in the format that ``--restore`` takes."""
        return f"{self.written:%Y-%m-%dT%H:%M:%S}Z"


class BackendUnreadableError(Exception):
    """The backend does not store files, or does not allow listing them."""


def newest_backups(url: str, stack: str, count: int = 5, *, project: str = PROJECT) -> list[StateBackup]:
    """Return the newest backups that are readable and not empty, newest first.

    ``url`` is a file or bucket backend, as ``pulumi whoami`` prints it. Raises BackendUnreadableError.
    """
    try:
        return list(islice((backup for backup in _read_backups(url, project, stack) if backup.resources), count))
    except (obstore.exceptions.BaseError, OSError) as error:
        reason = " ".join(str(error).partition("Debug source")[0].split())
        raise BackendUnreadableError(f"cannot list the files in {url}: {reason}") from None


def _read_backups(url: str, project: str, stack: str) -> Iterator[StateBackup]:
    store = _open_store(url)
    prefixes = (f".pulumi/backups/{project}/{stack}/", f".pulumi/stacks/{project}/")
    entries = [entry for prefix in prefixes for page in obstore.list(store, prefix) for entry in page]
    backups = [
        entry
        for entry in entries
        if entry["path"].startswith(prefixes[0]) or _is_previous_checkpoint(entry["path"], stack)
    ]
    for entry in sorted(backups, key=lambda entry: entry["last_modified"], reverse=True):
        content = bytes(obstore.get(store, entry["path"]).bytes())
        try:
            text = gzip.decompress(content) if ".gz" in entry["path"] else content
            latest = json.loads(text)["checkpoint"]["latest"]
        except (OSError, EOFError, ValueError, LookupError, TypeError):
            continue
        if latest:
            yield StateBackup(entry["path"], entry["last_modified"], latest)


def _is_previous_checkpoint(path: str, stack: str) -> bool:
    return path.rpartition("/")[2] in (f"{stack}.json.bak", f"{stack}.json.gz.bak")


def _open_store(url: str) -> Any:
    """Return the object store of a backend. An S3 URL takes the same query parameters as in Pulumi."""
    parts = urlsplit(url)
    if parts.scheme == "file":
        return LocalStore(parts.path)
    if parts.scheme != "s3":
        return from_url(parts._replace(query="").geturl())
    query = dict(parse_qsl(parts.query))
    allow_http = query.get("disableSSL") == "true" or query.get("disable_https") == "true"
    endpoint = query.get("endpoint", "")
    if endpoint and "://" not in endpoint:
        endpoint = f"{'http' if allow_http else 'https'}://{endpoint}"
    options: dict[str, Any] = {"endpoint": endpoint, "region": query.get("region", "")}
    return S3Store(
        parts.netloc,
        prefix=parts.path.strip("/") or None,
        client_options={"allow_http": allow_http},
        **{name: value for name, value in options.items() if value},
    )
