"""Keep in a plan file what it was made from, and reject a plan that is stale or used.

Pulumi compares a plan only with the steps that it is about to run, so it fails in the middle of an update, or not at
all. Plain Pulumi and releases up to 0.8.0 save no origin, and their plans pass.
"""

import contextlib
import hashlib
import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Self

from talos_stacks.core import tokens
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.saved_plans.file_digests import digest_each_file
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.state import StateIndex
from talos_stacks.state.resource import reveal
from talos_stacks.state.update_records import last_update_id

SINGLE_USE = (
    "A saved plan works only once. To resume a stopped update in a pipeline, save new plans with a new run instead of"
    " retrying this job (docs/how-to/ci.md#resume-an-update)."
)
_KEY = "talosStacksOrigin"


@dataclass(frozen=True)
class PlanOrigin:
    """What a plan was made from."""

    stack: str
    update: str
    """The ID of the cluster's last update. Unlike ``state``, it survives the refresh that precedes the program."""
    state: str
    files: dict[str, str]

    @classmethod
    def of(cls, stack: PulumiStack, state: StateIndex) -> Self:
        """Take the origin now, from a state whose secrets are encrypted."""
        files = _digest_inputs(stack.folder or find_project(), stack.short_name)
        return cls(stack=stack.short_name, update=last_update_id(state), state=digest_state(state), files=files)

    @classmethod
    def read(cls, file: Path) -> Self | None:
        """Return a plan's origin, or None if the file has none. Raises PulumiError."""
        try:
            saved = json.loads(file.read_bytes())[_KEY]
        except (OSError, ValueError, LookupError, TypeError):  # Pulumi reports a file that is not a plan
            return None
        try:
            return cls(stack=saved["stack"], update=saved["update"], state=saved["state"], files=dict(saved["files"]))
        except (ValueError, LookupError, TypeError):
            raise _stale_error(file, f"its {_KEY} cannot be read") from None

    def save(self, file: Path) -> None:
        """Add the origin to a plan that was just written. Pulumi ignores the additional key."""
        content = {_KEY: asdict(self), **json.loads(file.read_bytes())}
        file.write_text(json.dumps(content, indent=1), encoding="utf-8")


def require_fresh(stack: PulumiStack, file: Path) -> None:
    """Raise PulumiError unless a plan was made from this stack's current state and files.

    Call it before anything refreshes or repairs the state.
    """
    saved = PlanOrigin.read(file)
    if saved is None:
        return
    if saved.stack != stack.short_name:
        raise _stale_error(file, f"it was made for stack {saved.stack}, not for {stack.short_name}")
    state = StateIndex.of_deployment(stack.deployment())
    require_unused(state, file)
    current = PlanOrigin.of(stack, state)
    if saved.state != current.state:
        raise _stale_error(file, f"the state of {stack.name} has changed since it was made")
    if names := sorted({name for name, _ in saved.files.items() ^ current.files.items()}):
        raise _stale_error(file, f"{join_names(names, limit=4)} changed after it was made")


def require_unused(state: StateIndex, file: Path) -> None:
    """Raise PulumiError if an update has begun since a plan was made. This is the part that the program can check."""
    saved = PlanOrigin.read(file)
    update = last_update_id(state)
    if saved and update and update != saved.update:
        raise _stale_error(file, "it was already used, or another update has run since it was made")


def digest_state(state: StateIndex) -> str:
    """Return a digest of the resources in a state whose secrets are encrypted.

    It omits the ciphertexts and the order, which any write can change, and the providers, which get the current
    credential before a refresh.
    """
    rows = []
    for item in state:
        if not item.type.startswith(tokens.PROVIDER_PREFIX):
            marks = [item.is_superseded, item.is_pending_replacement, item.is_tainted, item.is_protected]
            rows.append(
                _digest([item.urn, item.id, reveal(item.inputs), reveal(item.outputs), item.init_errors, marks])
            )
    return _digest(sorted(rows))


def _digest_inputs(folder: Path, stack: str) -> dict[str, str]:
    from talos_stacks.topology.stackfile import NoStackError, StackFileError, read  # slow to import

    # The pipelines keep their plans when only Markdown changes.
    digests = {name: digest for name, digest in digest_each_file(folder, stack).items() if not name.endswith(".md")}
    # Only the config counts, because even a preview rewrites a stack file that lacks the key of the stack's secrets.
    with contextlib.suppress(NoStackError, StackFileError):
        contents = read(stack, folder, merge=False)
        digests[contents.path.name] = _digest(dict(contents.config))
    with contextlib.suppress(FileNotFoundError):
        digests["__main__.py"] = hashlib.sha256((folder / "__main__.py").read_bytes()).hexdigest()
    return digests


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def _stale_error(file: Path, reason: str) -> PulumiError:
    return PulumiError(
        f"{file} is stale: {reason}; nothing was applied. Save a new plan; in a pipeline, start a new run instead of"
        " retrying this job (docs/how-to/ci.md#resume-an-update)"
    )
