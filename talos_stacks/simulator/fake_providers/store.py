"""What a pretended platform remembers: one JSON file per lab, shared by every plugin process."""

import contextlib
import fcntl
import json
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.simulator.fake_providers.resource import ProviderError

State = dict[str, dict[str, Any]]


class Store:
    """Reads and writes the file, one process at a time."""

    def __init__(self, platform: str, sections: Sequence[str], path: Path | None = None) -> None:
        """Keep ``sections``, which are empty at first, in ``path``; without one, in the lab's own file."""
        self._platform, self._sections, self._given = platform, sections, path

    @property
    def _path(self) -> Path:
        return self._given or self._default_path()

    def _default_path(self) -> Path:
        """Return the file in the folder of the lab's run; raises ``ProviderError`` outside a lab."""
        name = f"{self._platform}.json"
        if directory := os.environ.get("LAB_DIR"):
            return Path(directory) / name
        home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
        if home and stack and (folder := Path(home) / stack).is_dir():
            return folder / name
        if socket := os.environ.get("LAB_SOCKET"):
            return Path(f"{socket}.{name}")
        raise ProviderError(
            f"the stand-in for {self._platform} runs inside a lab only: LAB_HOME and LAB_SOCKET are not set"
        )

    def read(self) -> State:
        """Return what is there now."""
        with self._locked():
            return self._load()

    @contextlib.contextmanager
    def change(self) -> Iterator[State]:
        """Give the state to change; it is written when the block ends well, and left alone when it fails."""
        with self._locked():
            state = self._load()
            yield state
            partial = self._path.with_suffix(".new")
            partial.write_text(json.dumps(state, indent=1, sort_keys=True))
            partial.replace(self._path)

    def _load(self) -> State:
        state = json.loads(self._path.read_text()) if self._path.exists() else {}
        return {section: state.get(section, {}) for section in self._sections}

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        with self._path.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
