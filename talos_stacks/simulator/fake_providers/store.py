"""The state of a fake platform: one JSON file per lab, shared by all plugin processes."""

import contextlib
import json
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.core.files import replace_file
from talos_stacks.engine.locks import hold
from talos_stacks.simulator.fake_providers.resource import ProviderError

State = dict[str, dict[str, Any]]
REVOKED_CREDENTIALS = "revoked-credentials"


class Store:
    """Reads and writes the state file. Writers take a lock and replace the file atomically, so readers need none."""

    def __init__(self, platform: str, sections: Sequence[str], path: Path | None = None) -> None:
        """``sections`` are the top-level keys, which start empty. ``path`` defaults to a file in the lab's folder."""
        self._platform, self._sections, self._explicit_path = platform, sections, path

    @property
    def _path(self) -> Path:
        return self._explicit_path or self._default_path()

    def _default_path(self) -> Path:
        """Return the file in the current lab's folder. Raises ProviderError outside a lab."""
        name = f"{self._platform}.json"
        if directory := os.environ.get("LAB_DIR"):
            return Path(directory) / name
        home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
        if home and stack and (folder := Path(home) / stack).is_dir():
            return folder / name
        if socket := os.environ.get("LAB_SOCKET"):
            return Path(f"{socket}.{name}")
        raise ProviderError(
            f"the fake {self._platform} provider only runs inside a lab: LAB_HOME and LAB_SOCKET are not set"
        )

    def is_revoked(self, *credential: object) -> bool:
        """Return whether a part of a credential, such as its ID or its secret, is in the lab's list of revoked ones."""
        file = self._path.with_name(REVOKED_CREDENTIALS)
        return file.exists() and any(
            line in credential for line in file.read_text(encoding="utf-8").splitlines() if line
        )

    def read(self) -> State:
        state = json.loads(self._path.read_text(encoding="utf-8")) if self._path.exists() else {}
        return {section: state.get(section, {}) for section in self._sections}

    @contextlib.contextmanager
    def transaction(self) -> Iterator[State]:
        """Yield the state for modification, and save it unless the block raises."""
        with hold(self._path.with_suffix(".lock")):
            state = self.read()
            yield state
            text = json.dumps(state, sort_keys=True)  # with `indent`, json uses no C encoder
            replace_file(self._path, text, sync=False)
