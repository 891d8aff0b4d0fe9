"""Where snapshots are kept: in a folder, or in an S3 bucket. Nothing is there under its name before it is whole."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO
from urllib.parse import urlsplit

from talos_stacks.lifecycle.snapshots.errors import SnapshotError

if TYPE_CHECKING:
    from obstore.store import S3Store

S3 = "s3://"
_CREDENTIALS = "see that AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are set, and backup.endpoint and backup.region"
_RETRIES: Any = {"max_retries": 3, "retry_timeout": timedelta(seconds=30)}


@dataclass(frozen=True)
class Place:
    """A folder, relative to ``base``, or ``s3://bucket/prefix``. ``endpoint`` and ``region`` are those of the bucket.

    Credentials of a bucket come from the same variables as those of a Pulumi backend in one. Methods raise
    SnapshotError.
    """

    to: str
    base: Path
    endpoint: str | None = None
    region: str | None = None

    @contextlib.contextmanager
    def writing(self, name: str) -> Iterator[BinaryIO]:
        """Give a file to write to, which is there under its name when the block ends well, and else not at all."""
        if not self.to.startswith(S3):
            with _saying(self.to, "write"), _in_folder(self.base / self.to, name) as file:
                yield file
            return
        with tempfile.TemporaryFile() as file:
            yield file
            file.seek(0)
            store, prefix = self._bucket(self.to)
            with _saying(self.to, "write"):
                _obstore().put(store, f"{prefix}/{name}".lstrip("/"), file)

    def named(self, name: str) -> str:
        """Return where something of that name is."""
        return f"{self.to.rstrip('/')}/{name}"

    @contextlib.contextmanager
    def reading(self, source: str) -> Iterator[BinaryIO]:
        """Give a file, one of a bucket as a copy that is gone afterwards; ``source`` is a path or an s3:// URL."""
        if not source.startswith(S3):
            with _saying(source, "read"), (self.base / source).open("rb") as file:
                yield file
            return
        with tempfile.TemporaryFile() as file:
            store, key = self._bucket(source)
            with _saying(source, "read"):
                for piece in _obstore().get(store, key).stream():
                    file.write(piece)
            yield file

    def _bucket(self, url: str) -> "tuple[S3Store, str]":
        """Return the bucket of a URL, and what is behind it there."""
        from obstore.store import S3Store

        parts = urlsplit(url)
        options: dict[str, Any] = {"endpoint": self.endpoint, "region": self.region}
        with _saying(url, "use"):
            store = S3Store(
                parts.netloc,
                client_options={"allow_http": True},
                retry_config=_RETRIES,
                **{name: value for name, value in options.items() if value},
            )
        return store, parts.path.strip("/")


def _obstore() -> Any:
    import obstore  # a tenth of a second, for those who keep snapshots in a bucket

    return obstore


@contextlib.contextmanager
def _in_folder(folder: Path, name: str) -> Iterator[BinaryIO]:
    folder.mkdir(parents=True, exist_ok=True)
    descriptor, unfinished = tempfile.mkstemp(prefix=f".{name}.", dir=folder)
    try:
        with os.fdopen(descriptor, "wb") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        Path(unfinished).replace(folder / name)
    finally:
        Path(unfinished).unlink(missing_ok=True)


@contextlib.contextmanager
def _saying(place: str, doing: str) -> Iterator[None]:
    """Turn what a file system or a bucket says into one sentence."""
    try:
        yield
    except OSError as error:
        raise SnapshotError(f"cannot {doing} {error.filename or place}: {error.strerror or error}") from None
    except Exception as error:
        if not type(error).__module__.startswith("obstore"):
            raise
        said = " ".join(str(error).partition("Debug source")[0].split())
        raise SnapshotError(f"cannot {doing} {place}: {type(error).__name__}: {said}; {_CREDENTIALS}") from None
