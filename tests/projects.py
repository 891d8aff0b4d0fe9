"""Projects as earlier releases created them, from the archives in tests/compatibility/releases."""

import re
import subprocess
from pathlib import Path
from zipfile import ZipFile

import yaml

from talos_stacks.engine.project_update.release_files import files_of, project_files
from talos_stacks.project.environment import installation_of
from tests.compatibility.releases import FORMAT_2

_ARCHIVES = Path(__file__).parent / "compatibility/releases"


def _archive(name: str, folder: str = "") -> dict[str, bytes]:
    with ZipFile(_ARCHIVES / f"{name}.zip") as archive:
        files = (name for name in archive.namelist() if name.startswith(folder) and not name.endswith("/"))
        return {name.removeprefix(folder): archive.read(name) for name in files}


def released_files(release: str) -> dict[str, bytes]:
    """Return the Pulumi.yaml, stack files and patches in a release's checkout."""
    return _archive(release, "project/")


def files_with_all_extras() -> dict[str, bytes]:
    """Return this release's files for a project with every pipeline, as earlier releases wrote it."""
    return project_files([*files_of(["github", "gitlab", "operator", "renovate"]), "patches/README.md"])


def write_files(folder: Path, files: dict[str, bytes]) -> Path:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    return folder


def read_files(folder: Path) -> dict[str, bytes]:
    """Return the files of a folder, without an environment that only reads the installation."""
    skipped = folder / ".venv" if installation_of(folder / ".venv") else None
    files = (path for path in folder.rglob("*") if path.is_file() and skipped not in path.parents)
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


def copied_checkout(folder: Path, release: str, stack: str = "homelab") -> Path:
    """Write one stack and the built-in patches of a checkout, which was the only kind of project before `new`."""
    wanted = re.compile(rf"Pulumi(\.{stack})?\.yaml|patches/(?!node/|.*-takeover-).*")
    return write_files(folder, {name: text for name, text in released_files(release).items() if wanted.fullmatch(name)})


def old_project(folder: Path) -> Path:
    """Write what `talos-stacks new` wrote when it copied the patches, but with only one page of the docs."""
    return write_files(copied_checkout(folder, FORMAT_2), _archive(f"{FORMAT_2}-new"))


def files_added_by_git(folder: Path) -> set[str]:
    """Run `git add -A` in a folder, which becomes a repository, and return the staged files except ignore rules."""
    for arguments in (["init", "-q"], ["add", "-A"]):
        subprocess.run(["git", *arguments], cwd=folder, check=True)
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=folder, check=True, capture_output=True, text=True).stdout
    return {name for name in listed.split("\0") if name and not name.endswith(".gitignore")}


def share_settings(stack_file: Path, *own: str) -> Path:
    """Move all keys of a stack's cluster but ``own`` into shared/base.yaml, and return that file."""
    document, shared = yaml.safe_load(stack_file.read_text()), stack_file.parent / "shared/base.yaml"
    cluster = document["config"]["talos-stacks:cluster"]
    shared.parent.mkdir(exist_ok=True)
    shared.write_text(yaml.safe_dump({key: cluster.pop(key) for key in [*cluster] if key not in own}, sort_keys=False))
    cluster["extends"] = "shared/base.yaml"
    stack_file.write_text(yaml.safe_dump(document, sort_keys=False))
    return shared
