"""The programs of a Kubernetes control plane in three minor versions that Talos 1.12 to 1.14 all run.

The programs of a minor version all come from one folder: the first on PATH that has them, or else a release in the
user's cache folder, or else the folder that they are built into.
"""

import os
import re
from collections.abc import Callable, Sequence
from functools import lru_cache
from pathlib import Path

from talos_stacks.pulumi_cli.tools import cache, output_of, release_folders
from talos_stacks.pulumi_cli.tools.build import Plan, ToolError, build
from talos_stacks.versions import Contract, Version, read_version

PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
KUBEADM = "kubeadm"
"""What makes a cluster that was there before Talos; only a lab with such a cluster needs it."""
_FOLDER = Path(__file__).parent
_NAME = "kubernetes-"
_VERSION = "k8s.io/component-base/version"
MINORS = tuple(sorted((Contract(*map(int, path.name[1:].split("."))) for path in _FOLDER.glob("v*")), reverse=True))
"""The minor versions that there are, the newest first."""


def version(minor: Contract) -> str:
    """Return the pinned version of a minor version, like v1.35.4."""
    found = re.search(r"k8s\.io/kubernetes (v\S+)", (_folder(minor) / "go.mod").read_text())
    assert found  # noqa: S101 - our own file
    return found[1]


def version_in(folder: Path) -> str:
    """Return the version of the programs that ``programs`` returned the folder of. Raises ToolError."""
    server = folder / PROGRAMS[0]
    if reported := _reported_version(server):
        return str(reported)
    raise ToolError(f"{server} does not print its version; remove it, and `make kubernetes` builds another")


def nearest(wanted: Contract) -> Contract:
    """Return the minor version that runs where one is wanted: itself, or else the newest before it, or the oldest."""
    return next((minor for minor in MINORS if minor <= wanted), MINORS[-1])


def programs(minor: Contract, report: Callable[[str], None], *more: str) -> Path:
    """Return the folder with the programs and ``more``, which are built where they are missing. Raises ToolError."""
    if found := find_release(minor, (*PROGRAMS, *more)):
        return found
    release, folder = version(minor), home(minor)
    flags = {"gitVersion": release, "gitMajor": str(minor.major), "gitMinor": str(minor.minor)}
    linker = " ".join(["-s -w", *(f"-X {_VERSION}.{name}={value}" for name, value in flags.items())])
    for name in (*PROGRAMS, *more):
        if not (folder / name).exists():
            package = f"k8s.io/kubernetes/cmd/{name}"
            reason = f"no folder on PATH has {', '.join((*PROGRAMS, *more))} of Kubernetes {minor}"
            build(Plan(_folder(minor), package, folder / name, linker, "three minutes", reason), report)
    return folder


def find_release(minor: Contract, names: Sequence[str]) -> Path | None:
    """Return the first folder, on PATH or among the cached releases, in which all ``names`` are of a minor version."""
    for folder in (*(Path(entry).absolute() for entry in os.get_exec_path()), *release_folders()):
        if all(os.access(folder / name, os.X_OK) for name in names):
            versions = (_reported_version(folder / name) for name in names)
            if all(reported and reported.contract == minor for reported in versions):
                return folder
    return None


def home(minor: Contract) -> Path:
    """Return the folder that the programs of a minor version are built into."""
    return cache() / f"{_NAME}{version(minor)[1:]}"


def built(wanted: str) -> Path | None:
    """Return the folder with the programs that run for a version such as v1.35.4; None where they are missing."""
    found = read_version(wanted)
    minor = nearest(found.contract) if found else MINORS[0]
    is_built = all((home(minor) / name).exists() for name in PROGRAMS)
    return find_release(minor, PROGRAMS) or (home(minor) if is_built else None)


@lru_cache
def _reported_version(program: Path) -> Version | None:
    arguments = ("version", "--output", "short") if program.name == KUBEADM else ("--version",)
    found = re.search(r"v\d+\.\d+\.\d+", output_of(program, arguments) or "")
    return read_version(found[0]) if found else None


def _folder(minor: Contract) -> Path:
    return _FOLDER / str(minor)
