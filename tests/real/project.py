"""The work folder: a throwaway project and Pulumi backend, driven through the commands that a user types."""

import asyncio
import json
import os
import secrets
import shlex
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.cli.deployed import plugins
from talos_stacks.cli.project.environment import link_environment
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.shims import write_script
from tests.real.expectations import expect
from tests.real.settings import Settings, addresses_of
from tools.programs import find_program

STACK = "real"
_CLUSTER_KEY = f"{PROJECT}:cluster"
_COMMANDS = Path(sys.executable).parent
_FOREIGN_VARIABLES = ("PULUMI_", "TALOS_STACKS_", "TALOSCONFIG", "KUBECONFIG")
_LAST_LINES = 40


@dataclass(frozen=True)
class Result:
    code: int
    stdout: str
    stderr: str

    @property
    def output(self) -> str:
        return self.stdout + self.stderr

    def json(self) -> Any:
        return json.loads(self.stdout)


class Project:
    """One project with one stack. Every command and its output go to ``log``."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.folder = settings.folder
        self.root = self.folder / "project"
        self.log = self.folder / "commands.log"
        self.talosconfig = self.folder / "talosconfig"
        self.kubeconfig = self.folder / "kubeconfig"
        self._stack_file = self.root / f"Pulumi.{STACK}.yaml"

    def errors(self) -> Iterator[str]:
        """Report why the run cannot start. The work folder of other machines may hold the only keys to a cluster."""
        settings = self._settings
        if not settings.fake_plugin and not plugins.find():
            yield (
                "REAL_PLUGIN: the Talos provider plugin is not installed; install it"
                " (docs/how-to/install.md#provider-plugins), or set REAL_PLUGIN=fake"
            )
        if self._stack_file.exists():
            if (addresses := addresses_of(self.cluster())).items() - settings.addresses.items():
                others = ", ".join(addresses.values())
                yield f"REAL_FOLDER: {self.folder} belongs to a run on {others}; name another folder"
        elif settings.resume:
            yield f"REAL_FROM: {self.folder} has no run to resume; set REAL_FOLDER, or start without REAL_FROM"
        elif self.folder.exists() and (not self.folder.is_dir() or any(self.folder.iterdir())):
            yield f"REAL_FOLDER: {self.folder} is not the work folder of an earlier run; name a new or empty folder"

    def describe_plugins(self) -> str:
        talos = "the lab's fake" if self._settings.fake_plugin else plugins.find()
        host = shutil.which("pulumi-language-python") or "the built-in fake"
        return f"Talos provider plugin: {talos}; language host: {host}"

    async def create(self) -> None:
        """Replace the work folder by a new project with an empty stack."""
        if self.folder.exists():
            shutil.rmtree(self.folder)
        self.folder.mkdir(parents=True, mode=0o700)
        (self.folder / "state").mkdir()
        (self.folder / "passphrase").write_text(secrets.token_urlsafe(24))
        await self._run("talos-stacks", "new", str(self.root), "--empty", cwd=self.folder)
        link_environment(self.root)
        self._stack_file.write_text(yaml.safe_dump({"config": {_CLUSTER_KEY: self._settings.cluster}}, sort_keys=False))
        if self._settings.patches:
            shutil.copytree(self._settings.patches, self.root / "patches", dirs_exist_ok=True)
        await self.pulumi("stack", "init")

    def install_plugin(self) -> None:
        """Put the chosen plugin first on PATH. The run has its own Pulumi home, which has no plugins."""
        fake = [sys.executable, "-P", "-m", "talos_stacks.simulator.fake_providers", "talos"]
        command = fake if self._settings.fake_plugin else [str(plugins.find())]
        write_script(self.folder / "bin" / "pulumi-resource-talos", command)

    def cluster(self) -> dict[str, Any]:
        return yaml.safe_load(self._stack_file.read_text())["config"][_CLUSTER_KEY]

    @contextmanager
    def edit(self) -> Iterator[dict[str, Any]]:
        """Yield the cluster of the stack file, and save it afterwards."""
        document = yaml.safe_load(self._stack_file.read_text())
        yield document["config"][_CLUSTER_KEY]
        self._stack_file.write_text(yaml.safe_dump(document, sort_keys=False))

    def patch_file(self, path: str) -> Path:
        file = self.root / "patches" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        return file

    async def up(self, *arguments: str, check: bool = True) -> Result:
        return await self.pulumi("up", "--yes", "--skip-preview", *arguments, check=check)

    async def pulumi(self, *arguments: str, check: bool = True, secret: bool = False) -> Result:
        arguments = (*arguments, "--stack", STACK, "--non-interactive")
        return await self._run("talos-stacks-pulumi", *arguments, check=check, secret=secret)

    async def talos_stacks(self, *arguments: str, check: bool = True) -> Result:
        return await self._run("talos-stacks", *arguments, "--stack", STACK, check=check)

    async def login(self, kubeconfig: Path, talosconfig: Path, *, check: bool = True) -> Result:
        write_script(self.folder / "bin" / "kubectl", [find_program("kubectl")])
        files = ("--kubeconfig", str(kubeconfig), "--talosconfig", str(talosconfig))
        return await self._run("talos-stacks", "login", *files, "--output", "json", check=check, cwd=self.folder)

    async def save_credentials(self) -> None:
        """Write the stack's current talosconfig and kubeconfig into the work folder."""
        outputs = (await self.pulumi("stack", "output", "--json", "--show-secrets", secret=True)).json()
        for file in (self.talosconfig, self.kubeconfig):
            file.touch(mode=0o600)
            file.write_text(outputs[file.name])

    def append_to_log(self, text: str) -> None:
        with self.log.open("a") as log:
            log.write(text)

    async def _run(
        self, program: str, *arguments: str, check: bool = True, secret: bool = False, cwd: Path | None = None
    ) -> Result:
        """Run a command of the program. With ``secret``, its standard output goes to no log and no message."""
        command = shlex.join([program, *arguments])
        self.append_to_log(f"$ {command}\n")
        process = await asyncio.create_subprocess_exec(
            _COMMANDS / program,
            *arguments,
            cwd=cwd or self.root,
            env=self._environment(),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            limit=1 << 24,
        )
        # Shielded: after Ctrl-C, Pulumi needs its pipes until it has written the state.
        reading = asyncio.gather(self._read(process.stdout, log=not secret), self._read(process.stderr, log=True))
        try:
            stdout, stderr = await asyncio.shield(reading)
        finally:
            await reading
            code = await process.wait()
        last_lines = "\n".join((stderr if secret else stdout + stderr).splitlines()[-_LAST_LINES:])
        expect(not check or code == 0, f"`{command}` exited with {code}:\n{last_lines}")
        return Result(code, stdout, stderr)

    async def _read(self, stream: asyncio.StreamReader, *, log: bool) -> str:
        lines = []
        async for line in stream:
            lines.append(line.decode(errors="replace"))
            if log:
                self.append_to_log(lines[-1])
        return "".join(lines)

    def _environment(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_FOREIGN_VARIABLES)}
        return inherited | {
            "PATH": os.pathsep.join([str(self.folder / "bin"), inherited.get("PATH", os.defpath)]),
            "PULUMI_HOME": str(self.folder / "home"),
            "PULUMI_BACKEND_URL": (self.folder / "state").as_uri(),
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.folder / "passphrase"),
            "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "XDG_STATE_HOME": str(self.folder / "user-state"),
            "NO_COLOR": "1",
        }
