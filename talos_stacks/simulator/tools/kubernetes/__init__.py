"""Find or build the Kubernetes control plane binaries, in the minor version of a new cluster and some before it.

All binaries of a minor version come from one folder: the first on PATH that has them, or else a cached release, or
else the build folder.
"""

import os
import re
from collections.abc import Callable, Sequence
from functools import lru_cache
from pathlib import Path

from talos_stacks.engine.tools import cache_folder, release_folders, version_output
from talos_stacks.engine.tools.build import BuildPlan, ToolError, build_program
from talos_stacks.machinery.releases.versions import Contract, Version, read_version

PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
KUBEADM = "kubeadm"
"""Needed only by a lab that migrates from a kubeadm cluster."""
_FOLDER = Path(__file__).parent
_NAME = "kubernetes-"
_VERSION = "k8s.io/component-base/version"
MINORS = tuple(sorted((Contract(*map(int, path.name[1:].split("."))) for path in _FOLDER.glob("v*")), reverse=True))
"""The available minor versions, newest first."""


def pinned_version(minor: Contract) -> str:
    """Return the pinned release of a minor version, such as v1.35.4."""
    match = re.search(r"k8s\.io/kubernetes (v\S+)", (_folder(minor) / "go.mod").read_text(encoding="utf-8"))
    assert match  # noqa: S101 - our own file
    return match[1]


def version_in(folder: Path) -> str:
    """Return the Kubernetes version of the binaries in a folder. Raises ToolError."""
    server = folder / PROGRAMS[0]
    if reported := _reported_version(server):
        return str(reported)
    raise ToolError(f"{server} does not print its version; remove it, and the next rehearsal builds another")


def nearest_minor(requested: Contract) -> Contract:
    """Return the newest available minor version that is not newer than ``requested``, or else the oldest."""
    return next((minor for minor in MINORS if minor <= requested), MINORS[-1])


def ensure_programs(minor: Contract, report: Callable[[str], None], *extra: str) -> Path:
    """Return the folder with the control plane binaries and ``extra``, building missing ones. Raises ToolError."""
    if existing := find_release(minor, (*PROGRAMS, *extra)):
        return existing
    release, folder = pinned_version(minor), build_folder(minor)
    flags = {"gitVersion": release, "gitMajor": str(minor.major), "gitMinor": str(minor.minor)}
    linker = " ".join(["-s -w", *(f"-X {_VERSION}.{name}={value}" for name, value in flags.items())])
    for name in (*PROGRAMS, *extra):
        if not (folder / name).exists():
            package = f"k8s.io/kubernetes/cmd/{name}"
            reason = f"no folder on PATH has {', '.join((*PROGRAMS, *extra))} of Kubernetes {minor}"
            build_program(BuildPlan(_folder(minor), package, folder / name, linker, "three minutes", reason), report)
    return folder


def find_release(minor: Contract, names: Sequence[str]) -> Path | None:
    """Return the first folder, on PATH or among the cached releases, that has all ``names`` in this minor version."""
    for folder in (*(Path(entry).absolute() for entry in os.get_exec_path()), *release_folders()):
        if all(os.access(folder / name, os.X_OK) for name in names):
            versions = (_reported_version(folder / name) for name in names)
            if all(reported and reported.contract == minor for reported in versions):
                return folder
    return None


def build_folder(minor: Contract) -> Path:
    return cache_folder() / f"{_NAME}{pinned_version(minor)[1:]}"


def find_programs(requested: str) -> Path | None:
    """Return the folder with the binaries for a version such as v1.35.4 without building them, or None."""
    parsed = read_version(requested)
    minor = nearest_minor(parsed.contract) if parsed else MINORS[0]
    is_built = all((build_folder(minor) / name).exists() for name in PROGRAMS)
    return find_release(minor, PROGRAMS) or (build_folder(minor) if is_built else None)


@lru_cache
def _reported_version(program: Path) -> Version | None:
    arguments = ("version", "--output", "short") if program.name == KUBEADM else ("--version",)
    match = re.search(r"v\d+\.\d+\.\d+", version_output(program, arguments) or "")
    return read_version(match[0]) if match else None


def _folder(minor: Contract) -> Path:
    return _FOLDER / str(minor)
