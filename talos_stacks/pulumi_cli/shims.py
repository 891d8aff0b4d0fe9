"""Scripts that take the name of a program on PATH."""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from shlex import join

from talos_stacks.project import find_project


def script(path: Path, command: list[str], before: str = ":") -> None:
    """Write a script that runs ``before`` in a shell, then becomes ``command`` with its own arguments added."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_name(f".{path.name}.{os.getpid()}")  # two runs at once may want the same one
    unfinished.write_text(f'#!/bin/sh\n{before}\nexec {join(command)} "$@"\n')
    unfinished.chmod(0o755)
    unfinished.replace(path)


def with_language_host(environment: Mapping[str, str]) -> dict[str, str]:
    """Return variables with which the engine finds a language host: the real one, or a stand-in behind all others.

    They also exempt Pulumi's address from any proxy. gRPC for Python has no exception for loopback.
    """
    folder = find_project() / ".engine"
    language_host(folder)
    exceptions = environment.get("no_grpc_proxy", environment.get("no_proxy"))
    return {
        **environment,
        "PATH": os.pathsep.join([environment.get("PATH", os.defpath), str(folder)]),
        "no_grpc_proxy": ",".join(filter(None, ["127.0.0.1", exceptions])),
    }


def language_host(folder: Path) -> None:
    """Put a stand-in for the language host into ``folder`` where there is no real one on PATH."""
    if not shutil.which("pulumi-language-python"):
        script(
            folder / "pulumi-language-python", [sys.executable, "-P", str(Path(__file__).with_name("language_host.py"))]
        )
