"""Keep a copy of a state before it is edited. Pulumi's own backup of the last write is gone after the next one."""

import json
import os
import tempfile
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack, project_folder


def save_copy(stack: PulumiStack, deployment: Mapping[str, Any]) -> Path:
    """Write a state, whose secrets are encrypted, to a private file that Git ignores. Raises PulumiError."""
    folder = project_folder(stack.folder) / ".engine" / "states"
    prefix = f"{stack.short_name}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}-"
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        (folder / ".gitignore").write_text("*\n", encoding="utf-8")
        descriptor, name = tempfile.mkstemp(".json", prefix, folder)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            json.dump({"version": 3, "deployment": deployment}, file)
    except OSError as error:
        raise PulumiError(
            f"the state of {stack.name} needs a repair, and was not changed, because no copy of it can be written to"
            f" {folder}: {error.strerror}; make that folder writable"
        ) from None
    return Path(name)
