"""A Pulumi CLI in the test's process, with one stack. Its locks and backups are files, as in a directory backend."""

import json
import os
import socket
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

from talos_stacks.program_report import ProgramReport, send
from talos_stacks.pulumi_cli.processes import current_user
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_state import tokens
from tests.pulumi_state.replacement import entry

ROOT = entry(tokens.STACK, name="own-trial")
MISSING = "error: no stack named 'trial' found"
CORRUPT = "error: failed to load checkpoint: unexpected end of JSON input"
UNUSED_PID = 2**22 + 1


def running(command):
    """Start a process that shows this command line, and ends with its input."""
    process = subprocess.Popen([command], executable="cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    process.stdin.write(b"\n")
    process.stdout.read(1)
    return process


def lock_of(pid, age=timedelta(), **changes):
    holder = {"pid": pid, "username": current_user().name, "hostname": socket.gethostname()}
    return holder | {"timestamp": (datetime.now(UTC) - age).astimezone().isoformat()} | changes


class CommandError(Exception):
    pass


class FakeBackend:
    def __init__(self, folder):
        self.stack = PulumiStack(Path("pulumi"), "trial", folder)
        self.url = f"file://{folder}"
        self.state = {"resources": [ROOT]}
        """The deployment, or ``MISSING`` or ``CORRUPT``."""
        self.other_stacks = []
        self.preview = {}
        self.report = ProgramReport()
        self.errors = {}
        """The commands that fail, with their output."""
        self.before = {}
        """For a command, what happens just before each of its next runs."""
        self.changes = []
        self.files = folder / ".pulumi/stacks/own"
        self._locks = folder / ".pulumi/locks/organization/own/trial"
        self.files.mkdir(parents=True)
        self._locks.mkdir(parents=True)
        (folder / "Pulumi.yaml").write_text("name: own\nruntime: python\n")

    @property
    def locks(self):
        return sorted(self._locks.iterdir())

    def lock(self, pid=UNUSED_PID, **changes):
        file = self._locks / f"{len(self.locks)}.json"
        file.write_text(json.dumps(lock_of(pid, **changes)))
        return file

    def back_up(self, state, time="2026-12-01T00:00:00Z"):
        seconds = datetime.fromisoformat(time).timestamp()
        file = self.stack.folder / f".pulumi/backups/own/trial/trial.{seconds:.0f}.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps({"checkpoint": {"latest": state}}))
        os.utime(file, (seconds, seconds))

    def run(self, _, *arguments, stdin="", environment=None, **__):
        command = arguments[1] if arguments[0] == "stack" else arguments[0]
        if self.before.get(command):
            self.before[command].pop(0)()
        try:
            output = self._answer(command, arguments, stdin, environment)
        except CommandError as error:
            return subprocess.CompletedProcess(arguments, 255, "", str(error))
        return subprocess.CompletedProcess(arguments, 0, json.dumps(output), "")

    def _answer(self, command, arguments, stdin, environment):
        if command in self.errors:
            raise CommandError(self.errors[command])
        match command:
            case "whoami":
                return {"url": self.url}
            case "ls":
                return [{"name": name} for name in self.other_stacks]
            case "export" | "--show-name":
                return {"deployment": self._load()}
            case "config":
                return {}
            case "preview":
                with patch.dict(os.environ, environment):
                    send(self.report)
                return self.preview
        self._change(command, arguments, stdin)
        self.changes.append(command)
        return {}

    def _change(self, command, arguments, stdin):
        match command:
            case "cancel":
                for file in self.locks:
                    file.unlink()
            case "init":
                self._take_lock()
                assert self.state == MISSING
                self.state = {}
            case "import":
                self._take_lock()
                assert self.state != MISSING
                self.state = {"resources": json.loads(stdin)["deployment"]["resources"]}
            case "refresh":
                self._refresh(arguments)
            case _:
                raise AssertionError(f"unexpected command: {arguments}")

    def _refresh(self, arguments):
        resources = self._load().get("resources", [])
        urns = [item["urn"] for item in resources if not item.get("delete")]
        if len(urns) > len(set(urns)):
            raise CommandError("error: snapshot integrity failure; refusing to use it")
        self._take_lock()
        assert "--clear-pending-creates" in arguments
        assert not resources or arguments[arguments.index("--target") + 1] == ROOT["urn"], "it may drop resources"
        self.state = {"resources": resources}

    def _load(self):
        if isinstance(self.state, str):
            raise CommandError(self.state)
        return self.state

    def _take_lock(self):
        line = "  {}: created by {username}@{hostname} (pid {pid}) at {timestamp}"
        if lines := [line.format(file.as_uri(), **json.loads(file.read_text())) for file in self.locks]:
            raise CommandError("\n".join([f"error: the stack is currently locked by {len(lines)} lock(s).", *lines]))
