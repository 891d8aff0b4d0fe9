"""Write wrapper scripts that replace a program on PATH, and find programs without them."""

import os
import shutil
import sys
import sysconfig
from collections.abc import Mapping
from pathlib import Path
from shlex import join

from talos_stacks.core.files import replace_file
from talos_stacks.project import DATA, find_project


def scripts_folder() -> Path:
    return Path(sysconfig.get_path("scripts"))


def is_on_users_path(program: str) -> bool:
    """Return whether a program is on PATH outside of this virtual environment."""
    scripts = scripts_folder().resolve()
    folders = [folder for folder in os.get_exec_path() if Path(folder).resolve() != scripts]
    return shutil.which(program, path=os.pathsep.join(folders)) is not None


_LANGUAGE_HOST = "pulumi-language-python"
_FALLBACK_HOST = [sys.executable, "-P", str(Path(__file__).with_name("language_host.py"))]


def write_script(path: Path, command: list[str], before: str = ":") -> None:
    """Write a shell script that runs ``before``, then executes ``command`` with the script's arguments appended."""
    replace_file(path, f'#!/bin/sh\n{before}\nexec {join(command)} "$@"\n', mode=0o755, sync=False)


def find_language_host(pulumi: Path | None, path: str | None = None) -> Path | None:
    """Return the real language host: the one that was released with ``pulumi``, or else the one on ``path``."""
    beside = shutil.which(pulumi.resolve().with_name(_LANGUAGE_HOST)) if pulumi else None
    host = beside or shutil.which(_LANGUAGE_HOST, path=path)
    return Path(host).absolute() if host else None


def with_language_host(environment: Mapping[str, str], pulumi: Path | None = None) -> dict[str, str]:
    """Return an environment in which Pulumi finds a language host: the real one, or the fallback at the end of PATH.

    It also exempts Pulumi's address from any proxy, because gRPC for Python has no exception for loopback.
    """
    path = environment.get("PATH", os.defpath)
    host, on_path = find_language_host(pulumi, path), find_language_host(None, path)
    if host is None:
        folder = (find_project() or DATA) / ".engine"
        write_script(folder / _LANGUAGE_HOST, _FALLBACK_HOST)
        path = os.pathsep.join([path, str(folder)])
    elif on_path and not on_path.samefile(host):  # Pulumi prefers the host on PATH, even one of another release
        path = os.pathsep.join([str(host.parent), path])
    exceptions = environment.get("no_grpc_proxy", environment.get("no_proxy"))
    return {**environment, "PATH": path, "no_grpc_proxy": ",".join(filter(None, ["127.0.0.1", exceptions]))}


def write_language_host(folder: Path, pulumi: Path | None = None) -> None:
    """Write a script into ``folder`` that starts the real language host, or the fallback if there is none."""
    (folder / _LANGUAGE_HOST).unlink(missing_ok=True)  # the folder may be on PATH
    host = find_language_host(pulumi)
    write_script(folder / _LANGUAGE_HOST, [str(host)] if host else _FALLBACK_HOST)
