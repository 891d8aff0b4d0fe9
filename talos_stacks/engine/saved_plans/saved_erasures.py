"""Keep the list of erasures in a plan file. Pulumi ignores the additional key in its own plans."""

import json
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from talos_stacks.engine.erasure.erasures import Erasure
from talos_stacks.engine.errors import PulumiError

_KEY = "talosStacksErasures"


def plan_file(folder: Path, stack: str) -> Path:
    """Return where a stack's plan is saved. The path is absolute, because a lab's Pulumi runs elsewhere."""
    return Path(folder, f"plan-{stack}.json").absolute()


def save_erasures(file: Path, erasures: Sequence[Erasure]) -> None:
    """Add the list to a plan that was just written."""
    content = {_KEY: [*map(asdict, erasures)], **json.loads(file.read_bytes())}
    file.write_text(json.dumps(content, indent=1), encoding="utf-8")


def _read_erasures(file: Path) -> list[Erasure] | None:
    """Return a plan's list, or None if it has no readable one, like the plans of releases before 0.8.0."""
    try:
        return [Erasure(**entry) for entry in json.loads(file.read_bytes())[_KEY]]
    except (OSError, ValueError, LookupError, TypeError):
        return None


def require_saved(file: Path, erasures: Sequence[Erasure]) -> None:
    """Raise PulumiError unless a plan lists each of these erasures. A plan without a list may erase nothing.

    The descriptions must match too: a VM that has gained a disk since the approval still has the same key.
    """
    saved = _read_erasures(file)
    unlisted = [erasure for erasure in erasures if erasure not in (saved or ())]
    if not unlisted:
        return
    problem = "does not list these erasures"
    if not file.exists():
        problem = "does not exist, but the update has these erasures"
    elif saved is None:
        problem = "has no list of erasures, for example because an earlier release saved it, but the update has these"
    headline = f"{file} {problem}; nothing was applied. Save a new plan"
    raise PulumiError("\n".join([headline, *(f"  {erasure.description}" for erasure in unlisted)]))
