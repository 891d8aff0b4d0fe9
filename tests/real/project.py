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

from talos_stacks.core.environment import JOB_VARIABLES
from talos_stacks.engine.tools import PULUMI, ensure_tool, plugins
from talos_stacks.engine.tools.shims import write_language_host, write_script
from talos_stacks.project import PROJECT
from talos_stacks.project.environment import link_environment
from tests.real.expectations import expect
from tests.real.proxmox.host import Host
from tests.real.settings import Settings
from tools.programs import find_program

STACK = "real"
_CLUSTER_KEY = f"{PROJECT}:cluster"
_COMMANDS = Path(sys.executable).parent
_FOREIGN_VARIABLES = ("PULUMI_", "TALOS_STACKS_", "PROXMOX_VE_", "TALOSCONFIG", "KUBECONFIG")
_PULUMI_OPTIONS = ("--stack", STACK, "--non-interactive")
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


def _describe_machines(settings: Settings) -> str:
    """Describe the machines by all that identifies them."""
    addresses = ", ".join(settings.addresses.values())
    if not settings.is_on_proxmox:
        return addresses
    host = Host(settings)
    vm_ids = " and ".join(map(str, host.vm_ids.values()))
    return f"{addresses} (VMs {vm_ids} in the pool {host.pool}, on {host.name} at {host.endpoint})"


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
        self._machines_file = self.folder / "machines.txt"

    def errors(self) -> Iterator[str]:
        """Report why the run cannot start. The work folder of other machines may hold the only keys to a cluster."""
        settings = self._settings
        if not settings.fake_plugin and not plugins.find_plugin():
            yield (
                "REAL_PLUGIN: the Talos provider plugin is not installed; install it"
                " (docs/how-to/install.md#provider-plugins), or set REAL_PLUGIN=fake"
            )
        if settings.is_on_proxmox and not plugins.find_plugin("proxmoxve"):
            yield (
                "REAL_PROXMOX_URL: the Proxmox VE provider plugin is not installed; install it"
                " (docs/how-to/install.md#provider-plugins)"
            )
        if settings.resume and not self._stack_file.exists():
            yield f"REAL_FROM: {self.folder} has no run to resume; set REAL_FOLDER, or start without REAL_FROM"
        elif self._machines_file.exists():
            if (machines := self._machines_file.read_text()) != _describe_machines(settings):
                yield f"REAL_FOLDER: {self.folder} belongs to a run on {machines}; name another folder"
        elif self.folder.exists() and (not self.folder.is_dir() or any(self.folder.iterdir())):
            yield f"REAL_FOLDER: {self.folder} is not the work folder of an earlier run; name a new or empty folder"

    def describe_plugins(self) -> str:
        talos = "the lab's fake" if self._settings.fake_plugin else plugins.find_plugin()
        host = shutil.which("pulumi-language-python") or "the built-in fake"
        proxmox = (
            f"Proxmox VE provider plugin: {plugins.find_plugin('proxmoxve')}; " if self._settings.is_on_proxmox else ""
        )
        return f"Talos provider plugin: {talos}; {proxmox}language host: {host}"

    async def create(self) -> None:
        """Replace the work folder by a new project with an empty stack."""
        if self.folder.exists():
            shutil.rmtree(self.folder)
        self.folder.mkdir(parents=True, mode=0o700)
        self._machines_file.write_text(_describe_machines(self._settings))
        (self.folder / "state").mkdir()
        (self.folder / "passphrase").write_text(secrets.token_urlsafe(24))
        await self._run("talos-stacks", "new", str(self.root), "--empty", cwd=self.folder)
        link_environment(self.root)
        config = {_CLUSTER_KEY: self._settings.first_cluster}
        self._stack_file.write_text(yaml.safe_dump({"config": config}, sort_keys=False))
        if self._settings.patches:
            shutil.copytree(self._settings.patches, self.root / "patches", dirs_exist_ok=True)
        await self.pulumi("stack", "init")

    def install_plugins(self) -> None:
        """Put the chosen plugins first on PATH. The run has its own Pulumi home, which has no plugins."""
        fake = [sys.executable, "-P", "-m", "talos_stacks.simulator.fake_providers", "talos"]
        command = fake if self._settings.fake_plugin else [str(plugins.find_plugin())]
        write_script(self.folder / "bin" / "pulumi-resource-talos", command)
        if self._settings.is_on_proxmox:
            write_script(self.folder / "bin" / "pulumi-resource-proxmoxve", [str(plugins.find_plugin("proxmoxve"))])

    async def store_proxmox_token(self) -> None:
        """Make the token a secret of the stack. It goes through standard input, so no command line or log has it."""
        arguments = ("config", "set", "--secret", "proxmoxApiToken", *_PULUMI_OPTIONS)
        await self._run("talos-stacks", "pulumi", *arguments, stdin=self._settings.proxmox_token)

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

    async def plain_up(self, *, check: bool = True) -> Result:
        """Run Pulumi's own `up` with its preview, without a command of talos-stacks around it."""
        pulumi = ensure_tool(PULUMI)
        write_language_host(self.folder / "bin", pulumi)
        return await self._run(str(pulumi), "up", "--yes", *_PULUMI_OPTIONS, check=check)

    async def pulumi(self, *arguments: str, check: bool = True, secret: bool = False) -> Result:
        return await self._run("talos-stacks", "pulumi", *arguments, *_PULUMI_OPTIONS, check=check, secret=secret)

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

    async def issue_talosconfig(self) -> None:
        """Write a talosconfig for a stack that has no outputs, because its first update has failed."""
        await self.talos_stacks("access", "--role", "os:reader", "--out", str(self.talosconfig), "--force")

    def append_to_log(self, text: str) -> None:
        with self.log.open("a") as log:
            log.write(text)

    async def _run(
        self,
        program: str,
        *arguments: str,
        check: bool = True,
        secret: bool = False,
        cwd: Path | None = None,
        stdin: str = "",
    ) -> Result:
        """Run a command of the program. With ``secret``, its standard output goes to no log and no message."""
        command = shlex.join([program, *arguments])
        self.append_to_log(f"$ {command}\n")
        process = await asyncio.create_subprocess_exec(
            _COMMANDS / program,
            *arguments,
            cwd=cwd or self.root,
            env=self._environment(),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            limit=1 << 24,
        )
        process.stdin.write(stdin.encode())
        process.stdin.close()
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
            "TALOS_STACKS_DOWNLOADS": "off",  # the plugins that it needs are in bin/
            **dict.fromkeys(
                ("CI", *JOB_VARIABLES), ""
            ),  # it stands for a workstation, whose folder keeps the snapshots
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "XDG_STATE_HOME": str(self.folder / "user-state"),
            "NO_COLOR": "1",
        }
