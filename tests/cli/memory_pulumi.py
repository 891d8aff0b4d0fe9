"""A Pulumi CLI in the test's own process, with one stack. Its locks and backups are files, as in a directory backend.

A command's name is its first word, or for `pulumi stack` its second one, such as "export".
"""

import io
import json
import os
import subprocess
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import INPUTS_REPORT
from talos_stacks.engine.launcher import Launch
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state.report import ProgramReport, send
from tests.engine.lock_holders import UNUSED_PID, lock_of
from tests.state.replacement import entry

ROOT = entry(tokens.STACK, name="own-trial")
MISSING = "error: no stack named 'trial' found"
CORRUPT = "error: failed to load checkpoint: unexpected end of JSON input"


class _CommandError(Exception):
    pass


def _name(launch):
    return launch.command[2 if launch.command[1] == "stack" else 1]


def _state_entry(key):
    return property(lambda self: self.state.setdefault(key, []), lambda self, value: self.state.update({key: value}))


class MemoryPulumi:
    """Answers for any stack. ``stack``, `lock` and `back_up` are for the stack `trial` of the project `own`."""

    resources = _state_entry("resources")
    pending = _state_entry("pending_operations")

    def __init__(self, folder):
        self.stack = PulumiStack(Path("pulumi"), "trial", folder)
        self.url = f"file://{folder}"
        self.state = {"resources": []}
        """The deployment, or ``MISSING`` or ``CORRUPT``."""
        self.other_stacks = []
        self.config = {}
        self.preview = {}
        self.report = ProgramReport()
        self.errors = {}
        """The stderr of each command that fails."""
        self.before = {}
        """For a command, what happens just before each of its next runs."""
        self.steps = {}
        """For a preview or a command that writes, a function that takes its launch, and returns an error or None."""
        self.tags = {}
        self.previews = 0
        self.writes = []
        """The launches that change the state or a resource."""
        self.files = folder / ".pulumi/stacks/own"
        self._locks = folder / ".pulumi/locks/organization/own/trial"

    @property
    def changes(self):
        return list(map(_name, self.writes))

    @property
    def locks(self):
        return sorted(self._locks.glob("*"))

    def lock(self, pid=UNUSED_PID, **changes):
        file = self._locks / f"{len(self.locks)}.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(lock_of(pid, **changes)))
        return file

    def back_up(self, state, time="2026-12-01T00:00:00Z"):
        seconds = datetime.fromisoformat(time).timestamp()
        file = self.stack.folder / f".pulumi/backups/own/trial/trial.{seconds:.0f}.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps({"checkpoint": {"latest": state}}))
        os.utime(file, (seconds, seconds))

    def capture(self, launch, stdin="", timeout=None):
        if actions := self.before.get(_name(launch)):
            actions.pop(0)()
        if _name(launch) in self.errors:
            return subprocess.CompletedProcess(launch.command, 255, "", self.errors[_name(launch)])
        try:
            return subprocess.CompletedProcess(launch.command, 0, self._answer(launch, stdin), "")
        except _CommandError as error:
            return subprocess.CompletedProcess(launch.command, 255, "", str(error))

    @contextmanager
    def started(self, launch):
        """Run a command whose output is followed, such as `destroy`."""
        result = self.capture(launch)
        streams = {name: io.StringIO(getattr(result, name)) for name in ("stdout", "stderr")}
        yield SimpleNamespace(stdin=None, returncode=result.returncode, **streams)

    def _answer(self, launch, stdin):
        self._send_report(launch)
        match launch.command[1:]:
            case ["version"]:
                return "v3.274.1"
            case ["whoami", *_]:
                return json.dumps({"url": self.url})
            case ["config", *flags] if flags[0] in ("--json", "--show-secrets") or "--config-file" in flags:
                return self._answer_config(flags, stdin)
            case ["stack", "ls", *_]:
                return json.dumps([{"name": name} for name in self.other_stacks])
            case ["stack", "export", *_]:
                return json.dumps({"deployment": self._load()})
            case ["stack", "tag", "get", name, *_]:
                return self._tag(name)
            case ["stack", "--show-name", *_]:
                self._load()
                return ""
            case ["stack", "history", *_]:
                return "[]"
            case ["preview", *flags]:
                self._take_steps(launch)
                return self._preview(flags)
        self._write(launch.command[1:], stdin)
        self.writes.append(launch)
        self._take_steps(launch)
        return ""

    def _answer_config(self, flags, stdin):
        if "--config-file" not in flags:
            return json.dumps(self.config)
        *_, key, _, file = flags[: flags.index("--config-file") + 2]
        if flags[0] == "set":
            Path(file).write_text(json.dumps({key: {"value": stdin, "secret": True}}))
        return Path(file).read_text()

    def _preview(self, flags):
        if "--save-plan" in flags:
            Path(flags[flags.index("--save-plan") + 1]).write_text('{"resourcePlans": {}}')
        self.previews += 1
        return json.dumps(self.preview)

    def _send_report(self, launch):
        if file := launch.environment.get(INPUTS_REPORT):
            with patch.dict(os.environ, {INPUTS_REPORT: file}):
                send(self.report)

    def _take_steps(self, launch):
        if _name(launch) in self.steps and (error := self.steps[_name(launch)](launch)):
            raise _CommandError(error)

    def _tag(self, name):
        self._load()
        if name not in self.tags:
            raise _CommandError(f"error: stack tag '{name}' not found for stack 'trial'")
        return f"{self.tags[name]}\n"

    def _write(self, arguments, stdin):
        match arguments:
            case ["config", "set", "--secret", "--raw", key, *_]:
                self.config[key] = {"value": stdin, "secret": True}
            case ["config", "rm", key, *_]:
                del self.config[key]
            case ["cancel", *_]:
                self._unlock()
            case ["stack", "init", *_]:
                self._take_lock()
                assert self.state == MISSING
                self.state = {}
            case ["stack", "import", *_]:
                self._take_lock()
                assert self.state != MISSING
                self.state = {"resources": json.loads(stdin)["deployment"].get("resources", [])}
            case ["refresh", *flags] if {"--clear-pending-creates", "--skip-pending-creates"} & {*flags}:
                self._clear_pending(flags)
            case ["up" | "refresh" | "destroy", *_] | ["state", "unprotect", *_]:
                self._take_lock()
            case ["stack", "tag", "set", name, value, *_]:
                self.tags[name] = value
            case ["stack", "tag", "rm", name, *_]:
                self.tags.pop(name, None)
            case _:
                raise AssertionError(f"unexpected command: pulumi {arguments}")

    def _clear_pending(self, flags):
        resources = self._load().get("resources", [])
        urns = [item["urn"] for item in resources if not item.get("delete")]
        if len(urns) > len(set(urns)):
            raise _CommandError("error: snapshot integrity failure; refusing to use it")
        self._take_lock()
        if roots := [item["urn"] for item in resources if item["type"] == tokens.STACK]:
            assert flags[flags.index("--target") + 1] == roots[0], "it may drop resources"
        creations = [item for item in self.state.get("pending_operations", ()) if item["type"] == "creating"]
        self.state = {"resources": resources}
        if creations and "--skip-pending-creates" in flags:
            self.pending = creations

    def _load(self):
        if isinstance(self.state, str):
            raise _CommandError(self.state)
        return self.state

    def _unlock(self):
        for file in self.locks:
            file.unlink()

    def _take_lock(self):
        line = "  {}: created by {username}@{hostname} (pid {pid}) at {timestamp}"
        if lines := [line.format(file.as_uri(), **json.loads(file.read_text())) for file in self.locks]:
            raise _CommandError("\n".join([f"error: the stack is currently locked by {len(lines)} lock(s).", *lines]))


def memory_pulumi(folder: Path, monkeypatch) -> MemoryPulumi:
    """Answer every run of Pulumi. ``folder`` gets its empty executables, and the backend's locks."""
    (folder / "bin").mkdir()
    for name in ("pulumi", "pulumi-language-python"):
        (folder / "bin" / name).touch(0o755)
    monkeypatch.setenv("PATH", str(folder / "bin"))
    pulumi = MemoryPulumi(folder)
    monkeypatch.setattr(Launch, "capture", lambda *arguments, **options: pulumi.capture(*arguments, **options))
    monkeypatch.setattr(Launch, "started", lambda launch, **_: pulumi.started(launch))
    monkeypatch.setattr(Launch, "run", lambda launch: pulumi.capture(launch).returncode)
    monkeypatch.setattr("talos_stacks.engine.stack.prepare_downloads", lambda *_: {})
    return pulumi
