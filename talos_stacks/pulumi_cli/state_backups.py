"""Copies of a state that the engine keeps beside it: one after each run, and the one before its last write."""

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

from talos_stacks.project import PROJECT


@dataclass(frozen=True)
class Copy:
    """One that can be read."""

    name: str
    written: datetime
    deployment: dict[str, Any] = field(repr=False)
    """The state, secrets encrypted."""

    @property
    def resources(self) -> int:
        """How many are on record in it."""
        return len(self.deployment.get("resources") or ())

    def __str__(self) -> str:
        """Return when it was written, as it can be asked for, and how much is in it."""
        return f"{self.when}, with {self.resources} resources"

    @property
    def when(self) -> str:
        """When it was written, in UTC."""
        return f"{self.written:%Y-%m-%dT%H:%M:%S}Z"


class NoAnswerError(Exception):
    """The backend keeps no files, or does not show them."""


def newest(url: str, stack: str, count: int = 5) -> list[Copy]:
    """Return the newest copies that can be read and have anything in them.

    ``url`` is that of the backend, as ``pulumi whoami`` says it: a folder or a bucket. Raises NoAnswerError.
    """
    try:
        return list(islice((copy for copy in _readable(url, stack) if copy.resources), count))
    except (obstore.exceptions.BaseError, OSError) as error:
        said = " ".join(str(error).partition("Debug source")[0].split())
        raise NoAnswerError(f"{url} does not show its files: {said}") from None


def _readable(url: str, stack: str) -> Iterator[Copy]:
    store = _store(url)
    places = (f".pulumi/backups/{PROJECT}/{stack}/", f".pulumi/stacks/{PROJECT}/")
    found = [each for place in places for page in obstore.list(store, place) for each in page]
    copies = [each for each in found if each["path"].startswith(places[0]) or _is_of_before(each["path"], stack)]
    for each in sorted(copies, key=lambda each: each["last_modified"], reverse=True):
        content = bytes(obstore.get(store, each["path"]).bytes())
        try:
            text = gzip.decompress(content) if ".gz" in each["path"] else content
            latest = json.loads(text)["checkpoint"]["latest"]
        except (OSError, EOFError, ValueError, LookupError, TypeError):
            continue
        if latest:
            yield Copy(each["path"], each["last_modified"], latest)


def _is_of_before(path: str, stack: str) -> bool:
    return path.rpartition("/")[2] in (f"{stack}.json.bak", f"{stack}.json.gz.bak")


def _store(url: str) -> Any:
    """Return the folder or bucket of a backend; a bucket takes its options as the engine does."""
    parts = urlsplit(url)
    if parts.scheme == "file":
        return LocalStore(parts.path)
    if parts.scheme != "s3":
        return from_url(parts._replace(query="").geturl())
    said = dict(parse_qsl(parts.query))
    plain = said.get("disableSSL") == "true" or said.get("disable_https") == "true"
    endpoint = said.get("endpoint", "")
    if endpoint and "://" not in endpoint:
        endpoint = f"{'http' if plain else 'https'}://{endpoint}"
    options: dict[str, Any] = {"endpoint": endpoint, "region": said.get("region", "")}
    return S3Store(
        parts.netloc,
        prefix=parts.path.strip("/") or None,
        client_options={"allow_http": plain},
        **{name: value for name, value in options.items() if value},
    )
