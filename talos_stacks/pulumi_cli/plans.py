"""The ``plan`` and ``apply`` commands: save what an update will do, then do exactly that."""

import argparse
import contextlib
import hashlib
import json
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from talos_stacks.project import find_project
from talos_stacks.pulumi_cli.migrations import pending_changes
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack, combined_output, parse_json
from talos_stacks.pulumi_state import StateIndex
from talos_stacks.pulumi_state.begun_update import needs_refresh

_STEPS_KEY = "talosStacksSteps"
_EDITOR_FILE = re.compile(r"\..*\.sw[a-p]|.*~|#.*#")
"""The swap and backup files that an editor rewrites while a patch is open."""
_ABOUT = {
    "plan": "Save what the next update will do. Normally this is Pulumi's own update plan. Pulumi rejects such a plan"
    " for a state migration, for the import of the machine secrets and for a rotation. The file then lists the steps of"
    " a preview instead.",
    "apply": "Run exactly the update that `plan` saved, without asking for confirmation. If the file lists the steps of"
    " a preview, the update runs only if a new preview has the same steps and the stack's files are unchanged.",
}


def parser(name: str) -> argparse.ArgumentParser:
    """Build the argument parser of ``plan`` or ``apply``."""
    command = argparse.ArgumentParser(prog=f"talos-stacks pulumi {name}", description=_ABOUT[name])
    command.add_argument("--stack", required=True, help="the stack to update")
    command.add_argument("file", type=Path, help="the plan file that `plan` writes and `apply` reads")
    return command


def pulumi_arguments(executable: Path, arguments: Sequence[str]) -> list[str]:
    """Prepare ``plan`` or ``apply``, and return the arguments of the pulumi command that completes it.

    Raises PulumiError if a preview fails or differs from the plan.
    """
    options = parser(arguments[0]).parse_args(arguments[1:])
    prepare = _plan if arguments[0] == "plan" else _apply
    stack = PulumiStack(executable, options.stack)
    refresh = ["--refresh"] if needs_refresh(StateIndex.of_deployment(stack.deployment())) else []
    return [*prepare(stack, options.file, refresh), *refresh, "--stack", options.stack, "--non-interactive"]


def _plan(stack: PulumiStack, file: Path, flags: Sequence[str]) -> list[str]:
    file.unlink(missing_ok=True)
    if not (changes := pending_changes(stack)):
        return ["preview", "--save-plan", str(file)]
    sys.stderr.write(f"==> Pulumi cannot save an update plan that {changes}; saving the preview's steps in {file}\n")
    file.write_text(json.dumps(_summarize(stack, flags), indent=1), encoding="utf-8")
    return ["preview"]


def _apply(stack: PulumiStack, file: Path, flags: Sequence[str]) -> list[str]:
    return ["up", "--yes", "--skip-preview", *enforcing_options(stack, file, flags)]


def enforcing_options(stack: PulumiStack, file: Path, flags: Sequence[str]) -> list[str]:
    """Return the options that hold ``pulumi up FLAGS`` to a saved plan. Raises PulumiError if it is known to differ."""
    planned = _read_summary(file)
    if planned is None:
        return ["--plan", str(file)]
    current = _summarize(stack, flags)
    if planned != current:
        differences = sorted(set(planned[_STEPS_KEY]) ^ set(current[_STEPS_KEY]))
        lines = [f"  {'no longer' if step in planned[_STEPS_KEY] else 'not'} planned: {step}" for step in differences]
        headline = f"{file}: stack {stack.name} changed after this plan was made; nothing was applied. Run plan again"
        raise PulumiError("\n".join([headline, *(lines or ["  the stack file or a file in patches/ differs"])]))
    return []


def _read_summary(file: Path) -> dict[str, Any] | None:
    """Return the summary in a plan file, or None for any other file, which Pulumi then reads or rejects."""
    with contextlib.suppress(FileNotFoundError, ValueError):
        content = json.loads(file.read_bytes())
        if isinstance(content, dict) and _STEPS_KEY in content:
            return content
    return None


def _summarize(stack: PulumiStack, flags: Sequence[str]) -> dict[str, Any]:
    """Run a preview, and return its steps with a digest of the files that determine their values."""
    files = digest_files(stack.folder or find_project(), stack.short_name)
    result = stack.run("preview", "--json", *flags)
    if result.returncode:
        raise PulumiError(combined_output(stack.run("preview", *flags)))  # the same errors, as text
    preview = parse_json(result.stdout)
    steps = sorted(
        " ".join([step["op"], step["urn"], *sorted(step.get("diffReasons") or ())])
        for step in preview.get("steps") or ()
        if step["op"] != "same"
    )
    return {_STEPS_KEY: steps, "files": files}


def digest_files(folder: Path, stack: str) -> str:
    """Return a digest of a stack's file, its shared files and the patches."""
    return hashlib.sha256(json.dumps(digest_each_file(folder, stack)).encode()).hexdigest()


def digest_each_file(folder: Path, stack: str) -> dict[str, str]:
    """Return the digests of a stack's file, its shared files and the patches, by their paths in the project."""
    from talos_stacks.topology.stackfile import settings_files  # slow to import, and rarely needed

    files = [*settings_files(stack, folder), *sorted((folder / "patches").rglob("*"))]
    digests = {}
    for file in files:
        with contextlib.suppress(OSError):  # the program reports an unreadable file, if it needs that file
            if file.is_file() and not _EDITOR_FILE.fullmatch(file.name):
                digests[file.relative_to(folder).as_posix()] = hashlib.sha256(file.read_bytes()).hexdigest()
    return digests
