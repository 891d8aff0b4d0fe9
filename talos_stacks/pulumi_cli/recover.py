"""``python -m talos_stacks.pulumi_cli recover --stack STACK``: make a stack ready again after a run that was killed.

Where the state itself cannot be read any more, the newest copy that the engine kept can take its place.

A killed run leaves its lock, and what it was making when it died stands in the state as pending. Owned here: telling a
lock that was left behind from one that is in use, and clearing both without a question. No resource is dropped: only
the stack itself is refreshed, no provider is asked. Refused: a lock that is or may be in use.
"""

import argparse
import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from talos_stacks.pulumi_cli.processes import command_of
from talos_stacks.pulumi_cli.stack_errors import DAMAGED, NO_STACK, explained
from talos_stacks.pulumi_cli.statefiles import SCHEME, StateFiles

if TYPE_CHECKING:
    from talos_stacks.pulumi_cli.state_backups import Copy

LOCK = re.compile(r"created by (?P<user>.+)@(?P<host>[^@]+) \(pid (?P<pid>\d+)\) at (?P<since>\S+)")
"""One lock in the engine's message on a file or bucket backend."""
LOST = re.compile(f"{DAMAGED.pattern}|{NO_STACK.pattern}", re.I)
"""What the engine says of a state that is damaged or gone."""
LOCKED = re.compile(r"currently locked by|another update is currently in progress", re.I)
REPEATABLE = ("pulumi:", "talos-stacks:", "talos:")
"""Types whose creation can be repeated, because nothing outside the state is made twice: secrets, a schematic and a
configuration that come out the same, a bootstrap that is looked for first, a kubeconfig that is read."""


class RecoverError(Exception):
    """The stack was left as it is; the text says why and what to do."""


@dataclass(frozen=True)
class Holder:
    """Who holds a lock, as far as the backend tells."""

    host: str
    pid: int
    text: str

    def alive(self) -> bool | None:
        """Tell whether the run is still running; None where that cannot be seen from here."""
        if self.host != socket.gethostname():
            return None
        return "pulumi" in command_of(self.pid)


UNKNOWN = Holder("", 0, "the backend does not say by whom")


class Stack:
    """One stack, through the command line of the engine; its questions are never asked."""

    def __init__(self, engine: Path, name: str, folder: Path | None = None) -> None:
        """Work on the stack ``name`` with this ``pulumi``, in a folder if not in this one."""
        self._engine = engine
        self._folder = folder
        self.name = name

    def pulumi(
        self, *arguments: str, given: str | None = None, variables: Mapping[str, str] | None = None
    ) -> "subprocess.CompletedProcess[str]":
        """Run ``pulumi ARGUMENTS`` on this stack; its output may hold ciphertexts, never a secret."""
        command = [str(self._engine), *arguments, "--stack", self.name, "--non-interactive", "--color", "never"]
        return subprocess.run(
            command, cwd=self._folder, env=variables, input=given, capture_output=True, text=True, check=False
        )

    def deployment(self) -> dict[str, Any]:
        """Return the state, secrets encrypted."""
        ended = self.pulumi("stack", "export")
        if ended.returncode:
            raise RecoverError(said(ended))
        found: dict[str, Any] = json.loads(ended.stdout).get("deployment") or {}
        return found

    def config(self, *options: str) -> dict[str, Any]:
        """Return the configuration, empty where it cannot be read; ``--show-secrets`` decrypts what is secret."""
        ended = self.pulumi("config", "--json", *options)
        found: dict[str, Any] = json.loads(ended.stdout) if ended.returncode == 0 else {}
        return found

    def clear(self, deployment: dict[str, Any]) -> list[Holder] | None:
        """Clear pending operations; where a lock forbids it, return who holds it (empty: the backend does not say)."""
        # Without a target every resource would be read again, and one that a provider does not find would be dropped.
        roots = [r["urn"] for r in deployment.get("resources", []) if r["type"] == "pulumi:pulumi:Stack"]
        target = [argument for urn in roots for argument in ("--target", urn)]
        ended = self.pulumi("refresh", "--yes", "--skip-preview", "--clear-pending-creates", *target)
        if ended.returncode == 0:
            return None
        text = said(ended)
        if not LOCKED.search(text):
            raise RecoverError(text)
        return holders_in(text)

    def backend(self) -> str:
        """Return the URL of the backend, empty where nobody is logged in."""
        ended = subprocess.run([self._engine, "whoami", "--json"], capture_output=True, text=True, check=False)
        return str(json.loads(ended.stdout)["url"]) if ended.returncode == 0 else ""

    def restore(self, deployment: dict[str, Any]) -> None:
        """Put another state in the place of this one."""
        state = json.dumps({"version": 3, "deployment": deployment})
        self.pulumi("stack", "init")  # where it is gone; otherwise it is there, and stays
        ended = self.pulumi("stack", "import", "--force", given=state)
        if ended.returncode:
            raise RecoverError(said(ended))

    def unlock(self) -> None:
        """Remove every lock."""
        ended = self.pulumi("cancel", "--yes")
        if ended.returncode:
            raise RecoverError(said(ended))


def recover(stack: Stack, force: bool, restore: str = "") -> list[str]:
    """Return what was done, a line each. Raises RecoverError when a run is or may be still running.

    ``restore`` is ``yes`` for the newest copy where the state cannot be read, or the time of one, for that in any case.
    """
    url = stack.backend()
    done = remove_unreadable(stack, url, force)
    if restore not in ("", "yes"):
        done.append(restored(stack, url, copies_of(stack, url), restore))
    try:
        deployment, holders = cleared_of(stack)
    except RecoverError as error:
        copies = copies_of(stack, url) if LOST.search(str(error)) else []
        if not copies and not DAMAGED.search(str(error)):
            raise
        done.append(restored(stack, url, copies, restore))
        deployment, holders = cleared_of(stack)
    if not deployment.get("resources") and (copies := copies_of(stack, url)):
        done.append(f"nothing is on record; if something should be: {_choice(stack, copies)}")
    if holders is not None:
        refuse_living(stack, holders or [UNKNOWN], force)
        stack.unlock()
        done += [f"lock removed: {holder.text}" for holder in holders or [UNKNOWN]]
        deployment = stack.deployment()  # as the killed run left it at last
        if stack.clear(deployment) is not None:
            raise RecoverError(f"another run of {stack.name} has started in the meantime; nothing more was changed")
    pending = deployment.get("pending_operations") or []
    return done + [line for operation in pending for line in cleared(stack, operation)]


def cleared_of(stack: Stack) -> tuple[dict[str, Any], list[Holder] | None]:
    """Return the state as it was, and who holds the lock that forbids to clear what is pending in it."""
    deployment = stack.deployment()
    return deployment, stack.clear(deployment)


def copies_of(stack: Stack, url: str) -> "list[Copy]":
    """Return the newest copies of a state that can be read; none where the backend keeps no files."""
    from talos_stacks.pulumi_cli.state_backups import (  # a tenth of a second, for those who lost a state
        NoAnswerError,
        newest,
    )

    try:
        return newest(url, stack.name)
    except NoAnswerError:
        return []


def restored(stack: Stack, url: str, copies: "Sequence[Copy]", wanted: str) -> str:
    """Put a copy of a state in its place if that is agreed to, and say which. Raises RecoverError."""
    if not copies:
        raise RecoverError(f"the state of {stack.name} cannot be read, and {url} shows no copy of it that can")
    copy = next((copy for copy in copies if wanted in ("yes", copy.when)), None)
    if copy is None:
        what = f"there is no copy of {wanted}" if wanted else f"the state of {stack.name} cannot be read"
        raise RecoverError(f"{what}; nothing was changed. {_choice(stack, copies)}")
    stack.restore(copy.deployment)
    return f"the state is the copy of {copy}: `make preview STACK={stack.name}` shows what is not in it"


def _choice(stack: Stack, copies: "Sequence[Copy]") -> str:
    there = "; ".join(map(str, copies))
    return (
        f"There are copies of {there}. `make recover STACK={stack.name} RESTORE={copies[0].when}` puts that one in its"
        " place; what runs did after it is not in it"
    )


def remove_unreadable(stack: Stack, url: str, force: bool) -> list[str]:
    """Remove what a killed run left half written, which can stop every other command."""
    if not url.startswith(SCHEME):
        return []
    files = StateFiles(url, stack.name)
    broken = files.unreadable()
    if not broken:
        return []
    refuse_living(stack, holders_in("\n".join(files.locks())), force)
    for path in broken:
        path.unlink(missing_ok=True)
    return [f"removed, half written: {path}" for path in broken]


def holders_in(text: str) -> list[Holder]:
    """Return who holds locks according to the engine."""
    return [Holder(found["host"], int(found["pid"]), found[0]) for found in LOCK.finditer(text)]


def refuse_living(stack: Stack, holders: Sequence[Holder], force: bool) -> None:
    """Raise RecoverError unless every holder is dead; ``force`` vouches for those that cannot be seen from here."""
    for holder in holders:
        if holder.alive():
            raise RecoverError(
                f"a run of {stack.name} is still running: {holder.text}; nothing was changed. Wait for it, or"
                " interrupt it with Ctrl-C, which lets it finish its steps and write its state"
            )
    unseen = [holder.text for holder in holders if holder.alive() is None]
    if unseen and not force:
        who = "; ".join(unseen)
        raise RecoverError(
            f"{stack.name} is locked ({who}), and from here it cannot be seen whether that run is still running;"
            f" nothing was changed. When it is dead: make recover STACK={stack.name} FORCE=yes"
        )


def cleared(stack: Stack, operation: dict[str, Any]) -> list[str]:
    """Say what a cleared operation means for the next run, and delete what it left where that is known."""
    resource = operation["resource"]
    what = f"{resource['type']} {resource['urn'].rpartition('::')[2]}"
    lines = [f"no longer pending, interrupted while {operation['type']}: {what}"]
    if operation["type"] == "creating" and not resource["type"].startswith(REPEATABLE):
        lines.append(f"  {_left_by(stack, resource)}")
    return lines


def _left_by(stack: Stack, resource: dict[str, Any]) -> str:
    """Say what became of something that was being made."""
    if resource["type"].startswith("scaleway:"):
        from talos_stacks.pulumi_cli.orphans import deleted  # it works with the class above

        if told := deleted(stack, resource):
            return told
    return (
        "it may exist without being in the state, with nothing on it yet: if the next run says that it already exists,"
        " remove it there and run again"
    )


def said(ended: "subprocess.CompletedProcess[str]") -> str:
    """Return what a failed command printed."""
    return "\n".join(part.strip() for part in (ended.stdout, ended.stderr) if part.strip())


def main(engine: Path, arguments: Sequence[str]) -> int:
    """Return 0 when the stack is ready for the next run, 1 when it was left alone."""
    parser = argparse.ArgumentParser(prog="recover", description=__doc__)
    parser.add_argument("--stack", default=os.environ.get("PULUMI_STACK"), required="PULUMI_STACK" not in os.environ)
    parser.add_argument("--force", action="store_true", help="the run that holds the lock is dead")
    parser.add_argument(
        "--restore", default="", metavar="TIME", help="put the copy of that time, or `yes`, in its place"
    )
    options = parser.parse_args(arguments)
    try:
        done = recover(Stack(engine, options.stack), options.force, options.restore)
    except RecoverError as error:
        sys.stderr.write(f"{explained(str(error), options.stack) or error}\n")
        return 1
    for line in done or ["nothing to recover"]:
        sys.stdout.write(f"{line}\n")
    from talos_stacks.pulumi_cli.port_forwards import shut_after  # it works with the class above

    if shut_after(engine, options.stack):
        return 1
    sys.stdout.write(f"{options.stack} is ready for the next run\n")
    return 0
