"""A fallback ``pulumi-language-python``, for a Pulumi that was built from source and so has none.

Pulumi starts it with its own address as the last argument and reads a port from its first line of output. It is as
strict as the real host (sdk/python/cmd/pulumi-language-python/main.go and sdk/python/toolchain/pip.go): the program
runs in a process of its own, with the interpreter of the project's virtual environment, which must have pip
unless the toolchain is another one. Only ``pulumi install`` creates that environment and lists the provider plugins,
where the real host does so for a preview too. It generates no code and runs no plugins.

This file imports nothing from the project, because Pulumi may start it in any directory and with any PATH.
"""

import errno
import json
import os
import platform
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata, util
from pathlib import Path
from typing import Any, override

import grpc
import psutil
from google.protobuf import empty_pb2

if __name__ == "__main__":
    # Only the protocol is needed here. Importing the SDK around it would double the start-up time.
    for package in ("pulumi", "pulumi.runtime"):
        if spec := util.find_spec(package):
            sys.modules[package] = util.module_from_spec(spec)

from pulumi.runtime.proto import language_pb2, language_pb2_grpc, plugin_pb2

MESSAGE_BYTES = 400 * 1024 * 1024  # the SDK's own limit
EXECUTOR = Path(__file__).with_name("pulumi-language-python-exec.py")
ALREADY_REPORTED = 32
"""The executor's exit code after it has logged an error."""
CONFIG_TOO_LARGE = (
    "Pulumi passes the stack's configuration in one variable, which Linux limits to 128 KiB;"
    " move large values into patches/"
)
KILL_DELAY = 5.0
"""Seconds between interrupting a program and killing it."""


class LanguageHost(language_pb2_grpc.LanguageRuntimeServicer):
    """The language runtime service for one Python project."""

    def __init__(self, engine: str) -> None:
        self._engine = engine
        self._programs: list[subprocess.Popen[bytes]] = []

    @override
    def GetRequiredPackages(self, request: Any, context: Any) -> Any:
        """Return the plugins for ``pulumi install``, and fail if ``pip list`` fails.

        That command takes half a second, so it runs only if pip is not in its usual place.
        """
        venv = virtualenv(request.info, context)
        folders = package_folders(venv or Path(sys.prefix))
        uses_pip = "toolchain" not in request.info.options or request.info.options["toolchain"] == "pip"
        if venv and uses_pip and not any((folder / "pip/__main__.py").exists() for folder in folders):
            command = [str(venv / "bin/python"), "-m", "pip", "list", "--format", "json"]
            if code := subprocess.run(command, capture_output=True, check=False).returncode:
                problem = f"calling `{' '.join(command)}`: exit status {code}"
                context.abort(grpc.StatusCode.UNKNOWN, f"{problem}; install pip: `{command[0]} -m ensurepip`")
        is_installing = "install" in psutil.Process(os.getppid()).cmdline()
        plugins = required_plugins(*folders) if is_installing else []
        return language_pb2.GetRequiredPackagesResponse(packages=plugins)

    @override
    def Run(self, request: Any, context: Any) -> Any:
        """Run the program once and report its exit status."""
        venv = virtualenv(request.info, context)
        settings = {
            "project": request.project,
            "stack": request.stack,
            "root_directory": request.info.root_directory,
            "parallel": request.parallel,
            "engine": self._engine,
            "monitor": request.monitor_address,
            "dry_run": request.dryRun,
            "organization": request.organization,
        }
        python = str(venv / "bin/python") if venv else sys.executable
        command = [python, "-P", str(EXECUTOR), json.dumps(settings), str(program_file(request)), *request.args]
        try:
            program = subprocess.Popen(command, cwd=request.pwd or None, env=program_environment(request, venv))
        except OSError as error:
            hint = f"; {CONFIG_TOO_LARGE}" if error.errno == errno.E2BIG else ""
            return language_pb2.RunResponse(error=f"problem executing program: {error}{hint}")
        self._programs.append(program)
        context.add_callback(lambda: interrupt_program(program))
        code = program.wait()
        if code in (0, ALREADY_REPORTED):
            return language_pb2.RunResponse(bail=bool(code))
        return language_pb2.RunResponse(error=f"program exited with non-zero exit code: {max(code, -1)}")

    @override
    def Cancel(self, request: Any, context: Any) -> Any:
        """Interrupt the program, and with it any hook that is waiting."""
        for program in self._programs:
            interrupt_program(program)
        return empty_pb2.Empty()

    def kill_programs(self) -> None:
        """Kill any program that still runs, so that no hook changes a machine after Pulumi has exited."""
        for program in self._programs:
            program.kill()

    @override
    def GetPluginInfo(self, request: Any, context: Any) -> Any:
        return plugin_pb2.PluginInfo()

    @override
    def About(self, request: Any, context: Any) -> Any:
        return language_pb2.AboutResponse(executable=sys.executable, version=platform.python_version())

    @override
    def GetProgramDependencies(self, request: Any, context: Any) -> Any:
        packages = sorted({(d.metadata["Name"], d.version) for d in metadata.distributions()})
        dependencies = [language_pb2.DependencyInfo(name=name, version=version) for name, version in packages]
        return language_pb2.GetProgramDependenciesResponse(dependencies=dependencies)

    @override
    def GenerateProgram(self, request: Any, context: Any) -> Any:
        """Generate no code for ``pulumi import``, because imported resources are declared in the stack file."""
        return language_pb2.GenerateProgramResponse(source={"__main__.py": b"# declare what was imported by hand\n"})

    @override
    def InstallDependencies(self, request: Any, context: Any) -> Any:
        """Run the steps of ``pulumi install`` with their output, and stop at the first one that fails."""
        for step, command in installation_steps(request.info):
            yield language_pb2.InstallDependenciesResponse(stdout=f"{step.capitalize()}...\n".encode())
            try:
                result = subprocess.run(command, cwd=request.info.program_directory, capture_output=True, check=False)
            except OSError as error:
                context.abort(grpc.StatusCode.UNKNOWN, f"{step}: {error}")
            yield language_pb2.InstallDependenciesResponse(stdout=result.stdout, stderr=result.stderr)
            if result.returncode:
                problem = f"`{' '.join(command)}` has exit status {result.returncode}"
                context.abort(grpc.StatusCode.UNKNOWN, f"{step}: {problem}")

    @override
    def RuntimeOptionsPrompts(self, request: Any, context: Any) -> Any:
        return language_pb2.RuntimeOptionsResponse()


def installation_steps(info: Any) -> Iterator[tuple[str, list[str]]]:
    """Yield the description and the command of each step of ``pulumi install``.

    The first step also runs if the environment exists, and Python rejects one that is a link.
    """
    python = os.environ.get("PULUMI_PYTHON_CMD") or "python3"
    if "virtualenv" in info.options:
        venv = Path(info.root_directory, info.options["virtualenv"])
        yield "creating the virtual environment", [python, "-m", "venv", str(venv)]
        python = str(venv / "bin/python")
    install = [python, "-m", "pip", "install"]
    yield "updating the packaging tools", [*install, "--upgrade", "pip", "setuptools", "wheel"]
    if Path(info.program_directory, "requirements.txt").exists():
        yield "installing the requirements", [*install, "-r", "requirements.txt"]


def package_folders(venv: Path) -> list[Path]:
    """Return an environment's site-packages, and those of the installation that a project's environment reads."""
    folders = sorted(venv.glob("lib/python*/site-packages"))
    for file in venv.glob("lib/python*/site-packages/talos-stacks-installation.pth"):
        installation = json.loads(file.read_text(encoding="utf-8").partition("\n")[0].removeprefix("#"))
        folders += sorted(Path(installation).glob("lib/python*/site-packages"))
    return folders


def required_plugins(*folders: Path) -> list[Any]:
    """Return the provider plugins that the packages in these folders declare. The first copy of a package counts."""
    files = {file.parent.name: file for folder in reversed(folders) for file in folder.glob("*/pulumi-plugin.json")}
    plugins = []
    for _, file in sorted(files.items()):
        declared = json.loads(file.read_bytes())
        if declared.get("resource") and declared.get("name"):
            fields = {key: declared.get(key) for key in ("name", "version", "server")}
            plugins.append(plugin_pb2.PackageDependency(kind="resource", **fields))
    return plugins


def program_file(request: Any) -> Path:
    """Return the program's file or directory. Pulumi passes it relative to the program directory."""
    entry = request.info.entry_point or request.program or "."
    return (Path(request.info.program_directory or request.pwd) / entry).resolve()


def virtualenv(info: Any, context: Any) -> Path | None:
    """Return the project's virtual environment, and fail the call if it has no interpreter.

    Return None if it is missing or empty. The real host would create it; this host uses its own interpreter instead.
    """
    if "virtualenv" not in info.options:
        return None
    venv = Path(info.root_directory, info.options["virtualenv"])
    if (venv / "bin/python").is_file():
        return venv
    if venv.is_file() or any(venv.glob("*")):
        context.abort(grpc.StatusCode.UNKNOWN, f"{venv} is not a virtual environment; remove it")
    return None


def program_environment(request: Any, venv: Path | None) -> dict[str, str]:
    """Return the program's environment variables: the stack config and an activated virtual environment."""
    variables = os.environ | {
        "PULUMI_CONFIG": json.dumps(dict(request.config), ensure_ascii=False, separators=(",", ":")),
        "PULUMI_CONFIG_SECRET_KEYS": json.dumps(list(request.configSecretKeys)),
    }
    if venv:
        variables.pop("PYTHONHOME", None)
        variables |= {"VIRTUAL_ENV": str(venv), "PATH": os.pathsep.join([str(venv / "bin"), *os.get_exec_path()])}
    return variables


def interrupt_program(program: subprocess.Popen[bytes]) -> None:
    """Send SIGINT to a program, and kill it if it is still running after ``KILL_DELAY``."""
    program.send_signal(signal.SIGINT)
    threading.Timer(KILL_DELAY, program.kill).start()


def watch_parent(parent: int, engine: str, stop: Callable[[], None]) -> None:
    """Call ``stop`` when Pulumi exits. A killed Pulumi never stops its host, and may be gone before the host starts."""
    never = threading.Event()
    if is_reachable(engine):
        while os.getppid() == parent:
            never.wait(0.5)
    stop()


def is_reachable(address: str) -> bool:
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host, int(port)), timeout=5).close()
    except OSError, ValueError:
        return False
    return True


def main() -> int:
    """Serve until Pulumi sends a signal or exits."""
    parent = os.getppid()
    engine = next((argument for argument in reversed(sys.argv[1:]) if not argument.startswith("-")), "")
    limits = [("grpc.max_receive_message_length", MESSAGE_BYTES), ("grpc.max_send_message_length", MESSAGE_BYTES)]
    server = grpc.server(ThreadPoolExecutor(max_workers=8), options=limits)
    host = LanguageHost(engine)
    language_pb2_grpc.add_LanguageRuntimeServicer_to_server(host, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    stopping = threading.Event()
    for name in (signal.SIGINT, signal.SIGTERM):
        signal.signal(name, lambda *_: stopping.set())
    print(port, flush=True)  # noqa: T201 - Pulumi reads the port, and may send a signal from then on
    threading.Thread(target=watch_parent, args=(parent, engine, stopping.set), daemon=True).start()
    stopping.wait()
    host.kill_programs()
    server.stop(0)
    sys.stdout.flush()
    os._exit(0)  # do not make Pulumi wait for a pending kill timer


if __name__ == "__main__":
    sys.exit(main())
