"""Write wrapper scripts that replace a program on PATH."""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from shlex import join

from talos_stacks.project import find_project

_LANGUAGE_HOST = "pulumi-language-python"


def write_script(path: Path, command: list[str], before: str = ":") -> None:
    """Write a shell script that runs ``before``, then executes ``command`` with the script's arguments appended."""
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_name(f".{path.name}.{os.getpid()}")  # concurrent runs may write the same script
    temporary.write_text(f'#!/bin/sh\n{before}\nexec {join(command)} "$@"\n')
    temporary.chmod(0o755)
    temporary.replace(path)


def with_language_host(environment: Mapping[str, str], pulumi: Path | None = None) -> dict[str, str]:
    """Return an environment in which Pulumi finds a language host: the real one, or the fallback at the end of PATH.

    It also exempts Pulumi's address from any proxy, because gRPC for Python has no exception for loopback.
    """
    folder = find_project() / ".engine"
    write_language_host(folder, pulumi)
    exceptions = environment.get("no_grpc_proxy", environment.get("no_proxy"))
    return {
        **environment,
        "PATH": os.pathsep.join([environment.get("PATH", os.defpath), str(folder)]),
        "no_grpc_proxy": ",".join(filter(None, ["127.0.0.1", exceptions])),
    }


def write_language_host(folder: Path, pulumi: Path | None = None) -> None:
    """Keep the fallback language host in ``folder``, unless there is a real one on PATH or beside ``pulumi``."""
    fallback = folder / _LANGUAGE_HOST
    if pulumi and shutil.which(pulumi.resolve().with_name(_LANGUAGE_HOST)):
        fallback.unlink(missing_ok=True)  # Pulumi prefers a host on PATH to its own
    elif not shutil.which(_LANGUAGE_HOST):
        write_script(fallback, [sys.executable, "-P", str(Path(__file__).with_name("language_host.py"))])
