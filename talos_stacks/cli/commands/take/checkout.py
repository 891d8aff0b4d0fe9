"""Write a pull request's files into the checkout, in a way that can be undone."""

import os
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path


@contextmanager
def written(project: Path, removed: Iterable[str], changes: Mapping[str, bytes]) -> Iterator[None]:
    """Remove and write these files. If the block raises an exception, put the earlier files back."""
    earlier: dict[Path, Path] = {}
    created: list[Path] = []
    with tempfile.TemporaryDirectory(prefix="talos-stacks-") as folder:
        try:
            for path in (project / name for name in (*removed, *changes)):
                if path.is_symlink() or path.is_file():
                    earlier[path] = Path(shutil.copy2(path, Path(folder, str(len(earlier))), follow_symlinks=False))
                    _remove(path)
            for name, content in changes.items():
                (project / name).parent.mkdir(parents=True, exist_ok=True)
                created.append(project / name)
                (project / name).write_bytes(content)
            yield
        except BaseException:
            for path in filter(Path.is_file, created):
                _remove(path)
            for path, copy in earlier.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                shutil.move(copy, path)
            raise


def _remove(path: Path) -> None:
    path.unlink()
    with suppress(OSError):  # the folder is not empty
        os.removedirs(path.parent)
