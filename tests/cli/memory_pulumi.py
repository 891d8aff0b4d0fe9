"""A Pulumi CLI in the test's own process. It has one state, and lists the commands that would change something."""

import json
import os
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

from talos_stacks.internal_variables import INPUTS_REPORT
from talos_stacks.program_report import ProgramReport, send
from talos_stacks.pulumi_cli.launcher import Launch


@dataclass
class MemoryPulumi:
    url: str
    resources: list = field(default_factory=list)
    pending: list = field(default_factory=list)
    config: dict = field(default_factory=dict)
    preview: dict = field(default_factory=dict)
    report: ProgramReport = field(default_factory=ProgramReport)
    errors: dict = field(default_factory=dict)
    """The stderr of each command that fails, by its first words."""
    previews: int = 0
    writes: list = field(default_factory=list)
    """The launches that change the state or a resource."""

    @property
    def changes(self):
        """The first word of each of ``writes``."""
        return [launch.command[1] for launch in self.writes]

    def capture(self, launch, stdin="", timeout=None):
        for words, error in self.errors.items():
            if " ".join(launch.command[1:]).startswith(words):
                return subprocess.CompletedProcess(launch.command, 255, "", error)
        if file := launch.environment.get(INPUTS_REPORT):
            with patch.dict(os.environ, {INPUTS_REPORT: file}):
                send(self.report)
        return subprocess.CompletedProcess(launch.command, 0, self._answer(launch, stdin), "")

    def _answer(self, launch, stdin):
        match launch.command[1:]:
            case ["version"]:
                return "v3.274.1"
            case ["whoami", *_]:
                return json.dumps({"url": self.url})
            case ["config", "--json" | "--show-secrets", *_]:
                return json.dumps(self.config)
            case ["stack", "export", *_]:
                return json.dumps({"deployment": {"resources": self.resources, "pending_operations": self.pending}})
            case ["stack", "tag", "get", *_] | ["stack", "--show-name", *_]:
                return ""
            case ["preview", *flags]:
                if flags[:1] == ["--save-plan"]:
                    Path(flags[1]).write_text('{"resourcePlans": {}}')
                self.previews += 1
                return json.dumps(self.preview)
        self._write(launch, stdin)
        return ""

    def _write(self, launch, stdin):
        match launch.command[1:]:
            case ["config", "set", "--secret", "--raw", key, *_]:
                self.config[key] = {"value": stdin, "secret": True}
            case ["config", "rm", key, *_]:
                del self.config[key]
            case ["stack", "import", *_]:
                self.resources = json.loads(stdin)["deployment"]["resources"]
            case ["refresh", *flags] if "--clear-pending-creates" in flags:
                self.pending = []
            case ["up" | "refresh" | "destroy", *_] | ["state", "unprotect", *_] | ["stack", "tag", "set" | "rm", *_]:
                pass
            case arguments:
                raise AssertionError(f"unexpected command: pulumi {arguments}")
        self.writes.append(launch)


def memory_pulumi(folder: Path, monkeypatch) -> MemoryPulumi:
    """Answer every run of Pulumi. ``folder`` gets its empty executables, and the backend's locks."""
    (folder / "bin").mkdir()
    for name in ("pulumi", "pulumi-language-python"):
        (folder / "bin" / name).touch(0o755)
    monkeypatch.setenv("PATH", str(folder / "bin"))
    pulumi = MemoryPulumi(f"file://{folder}")
    monkeypatch.setattr(Launch, "capture", lambda *arguments, **options: pulumi.capture(*arguments, **options))
    monkeypatch.setattr(Launch, "run", lambda launch: pulumi.capture(launch).returncode)
    monkeypatch.setattr("talos_stacks.pulumi_cli.stack.prepare_downloads", lambda *_: {})
    return pulumi
