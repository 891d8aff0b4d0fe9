"""What is on this machine: the engine, what it starts, and the program."""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

from talos_stacks.cli import plugins as known
from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.pulumi_cli.tools import PULUMI, dotted, installed, misfit, version_of

_PLATFORM_PLUGINS = {"openstack": "openstack", "proxmox": "proxmoxve", "scaleway": "scaleway"}
"""By platform the provider that makes its machines."""


def engine(_: Subject) -> Iterator[Seen]:
    """The engine: from PATH, built before, or still to be built."""
    found, said = installed(PULUMI), "pulumi is not on PATH"
    if path := shutil.which(PULUMI.name):
        said = misfit(PULUMI, Path(path))
    if found:
        numbers = version_of(PULUMI, found)
        yield Seen("engine", "good", f"pulumi {dotted(numbers or ())}, {found}")
        if path and said:
            yield Seen(
                "pulumi on PATH", "notice", said, "update it, or use `make up` and `talos-stacks-pulumi` instead"
            )
    elif shutil.which("go"):
        yield Seen("engine", "notice", f"{said}: the first run builds it, in {PULUMI.duration}")
    else:
        yield Seen("engine", "bad", f"{said}, nor is Go, which would build it", "install pulumi, or Go")


def language_host(_: Subject) -> Iterator[Seen]:
    """What runs Python for the engine; it comes with a pulumi that is installed from its makers."""
    if found := shutil.which("pulumi-language-python"):
        yield Seen("language host", "good", found)
    else:
        cure = "`make up` brings one of its own; to type `pulumi up`, install pulumi from its makers"
        yield Seen("language host", "notice", "pulumi-language-python is not on PATH", cure)


def environment(subject: Subject) -> Iterator[Seen]:
    """The program that the engine would run, and whether it is the one that the project asks for."""
    if not (subject.folder / ".venv/bin/python").exists():
        yield Seen("program", "bad", f"{subject.folder} has no .venv, which the engine runs", "make setup")
        return
    python_path = subject.folder / ".venv/bin/python"
    if not _has_pip(python_path):
        problem = "`python -m pip` fails in .venv, and Pulumi runs it before every preview"
        yield Seen("pip", "bad", problem, f"{python_path} -m ensurepip, or remove .venv and run `make setup`")
    here = version("talos-stacks")
    requirements = subject.folder / "requirements.txt"
    text = requirements.read_text(encoding="utf-8") if requirements.exists() else ""
    asked = re.search(r"^talos-stacks(?:==| @ \S+/talos_stacks-)([^\s-]+)", text, re.M)
    python = ".".join(map(str, sys.version_info[:3]))
    if asked and asked[1] != here:
        cure = "make them the same: `rm -r .venv`, then `make setup`"
        yield Seen("program", "bad", f"talos-stacks {here} runs, and requirements.txt asks for {asked[1]}", cure)
    else:
        yield Seen("program", "good", f"talos-stacks {here}, Python {python}")


def _has_pip(python: Path) -> bool:
    command = [str(python), "-m", "pip", "--version"]
    try:
        return subprocess.run(command, capture_output=True, check=False).returncode == 0  # noqa: S603
    except OSError:
        return False


def plugins(subject: Subject) -> Iterator[Seen]:
    """The provider plugins that a run starts."""
    wanted = ["talos"]
    if subject.topology and subject.topology.platform.kind in _PLATFORM_PLUGINS:
        wanted.append(_PLATFORM_PLUGINS[subject.topology.platform.kind])
    for name in wanted:
        if found := known.find(name):
            yield Seen(f"plugin {name}", "good", str(found))
        else:
            number = known.package_version(name)
            says = f"{number} is not installed: the first run fetches it, from github.com or get.pulumi.com"
            yield Seen(f"plugin {name}", "notice", says, "without a way there: `make bundle` on another machine")


def tools(_: Subject) -> Iterator[Seen]:
    """What people use beside this program."""
    missing = [name for name in ("talosctl", "kubectl") if not shutil.which(name)]
    if missing:
        yield Seen("tools", "notice", f"not on PATH: {', '.join(missing)}; no run needs them, people do")
    else:
        yield Seen("tools", "good", "talosctl and kubectl are on PATH")
