"""The files that a release writes into a project."""

import importlib.metadata
from collections.abc import Iterator, Mapping
from pathlib import Path

from talos_stacks.core.console.terminal import warn
from talos_stacks.machineconfig.built_in import built_in_digests, fingerprints
from talos_stacks.project import DATA, LOCK_FILE, PROJECT, SCHEMA_FILE, TEMPLATE, install_packages, requirements
from talos_stacks.project.install_packages import REQUIREMENTS
from talos_stacks.project.lock import ProjectLock, digest
from talos_stacks.project.managed_files import EXECUTABLES, INSTALLER, LAUNCHER
from talos_stacks.project.manual import restore_manual, shipped_pages
from talos_stacks.project.requirements import REQUIREMENTS_FILES
from talos_stacks.topology.schema import schema_text


def project_files() -> dict[str, bytes]:
    """Return the content of each file by its path in the project, except for the lock file."""
    templates = sorted(path for path in TEMPLATE.iterdir() if path.is_file())
    copied = ("renovate.json", LAUNCHER, "patches/README.md", *_shipped("pipelines"))
    return {
        **{path.name.replace("gitignore", ".gitignore"): path.read_bytes() for path in templates},
        **{name: text.encode() for name, text in requirements.requirement_files(requirements.release_lines()).items()},
        INSTALLER: Path(install_packages.__file__).read_bytes(),
        SCHEMA_FILE: schema_text().encode(),
        **{name: (DATA / name).read_bytes() for name in copied},
        **shipped_pages(),
    }


def _shipped(folder: str) -> Iterator[str]:
    return (path.relative_to(DATA).as_posix() for path in sorted((DATA / folder).rglob("*")) if path.is_file())


def release_lock(files: Mapping[str, bytes]) -> ProjectLock:
    """Return the lock of a project that has the installed release's ``files``."""
    digests = {name: digest(content) for name, content in files.items() if name not in REQUIREMENTS_FILES}
    return ProjectLock(
        version=importlib.metadata.distribution(PROJECT).version,
        built_in_patches=dict(fingerprints()),
        files=dict(sorted({**digests, **built_in_digests()}.items())),
        pins=requirements.release_pins(),
    )


def write_project(folder: Path) -> None:
    """Write the files of a project into a new or empty folder."""
    files = project_files()
    for name, content in {LOCK_FILE: release_lock(files).text().encode(), **files}.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        if name in EXECUTABLES:
            path.chmod(0o755)
    restore_manual(folder)
    for layer in ("all", "controlplane", "worker"):  # scripts write their patches there without creating the folder
        (folder / "patches" / layer).mkdir(exist_ok=True)
    for finding in requirements.unverified_entries(files[REQUIREMENTS].decode()):
        warn(str(finding))
