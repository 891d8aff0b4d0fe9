"""Write generated files into a project without losing anything that is already there."""

import os
import re
from collections.abc import Container, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project.git_ignore import ignore_folder, keep_out_of_git
from talos_stacks.topology import stackfile
from talos_stacks.topology.schema import CLUSTER_KEY
from talos_stacks.topology.stackfile import StackFileError


def write_stack_files(name: str, files: Mapping[str, str], folder: Path, *, force: bool) -> None:
    """Write the files of stack `name`. The stack file comes last, so that it never exists without its patches.

    An existing stack file with the same cluster is kept, because Pulumi writes to it too. `force` overwrites files
    that differ, except for a stack file with other content. Raises CliError before anything is written.
    """
    stack = f"Pulumi.{name}.yaml"
    if stack in files and _has_same_cluster(folder / stack, files[stack]):
        files = {file: text for file, text in files.items() if file != stack}
    if force and stack in files and _differs(folder / stack, files[stack]) and (others := _other_keys(name, folder)):
        message = f"nothing was written: {stack} contains more than the cluster, and this would be lost: {others}"
        raise CliError(f"{message}; write to another directory and merge the differences")
    write_all({file: files[file] for file in sorted(files, key=stack.__eq__)}, folder, force=force)


def write_all(files: Mapping[str, str], folder: Path, *, force: bool, private: Container[str] = ()) -> None:
    """Write files in order. Only the user can read those in `private`, and Git ignores them.

    Raises CliError before anything is written if a file differs, unless `force` is set.
    """
    differing = [str(folder / file) for file, text in files.items() if _differs(folder / file, text)]
    if differing and not force:
        raise CliError("\n".join(["nothing was written: these files differ; overwrite them with --force", *differing]))
    for file in files:
        if file in private:
            keep_out_of_git(folder / file, always=True)
    for file, text in files.items():
        path = folder / file
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, text, mode=0o600 if file in private else 0o666)


def replace_file(path: Path, text: str, *, mode: int) -> None:
    """Replace a file atomically. No failure or kill leaves a copy that Git would stage. Raises OSError."""
    staging = path.with_name(f".{path.name}.new")
    _remove(staging)  # left by a killed process
    staging.mkdir(mode=0o700)
    try:
        ignore_folder(staging)
        temporary = staging / "content"
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "w", encoding="utf-8", newline="\n") as stream:
            stream.write(text)
            stream.flush()
            os.fsync(stream.fileno())
        temporary.replace(path)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    finally:
        _remove(staging)


def _remove(staging: Path) -> None:
    """Remove a staging folder, its content before the rule that ignores it. Release 0.3.0 left a file instead."""
    if staging.is_symlink() or not staging.is_dir():
        staging.unlink(missing_ok=True)
        return
    (staging / "content").unlink(missing_ok=True)
    (staging / ".gitignore").unlink(missing_ok=True)
    staging.rmdir()


def _has_same_cluster(path: Path, text: str) -> bool:
    """Return whether a stack file exists and has the same cluster as `text`."""
    return path.exists() and _cluster(path.read_text(encoding="utf-8", errors="replace")) == _cluster(text)


def _cluster(text: str) -> Any:
    """Return the cluster in a stack file's text, or None."""
    try:
        return load(text)[0]["config"][CLUSTER_KEY]
    except (ConfigError, LookupError, TypeError):
        return None


def _differs(path: Path, text: str) -> bool:
    return path.exists() and path.read_text(encoding="utf-8", errors="replace") != re.sub(r"\r\n?", "\n", text)


def _other_keys(name: str, folder: Path) -> str:
    """List a stack file's keys other than the cluster, such as its secrets."""
    try:
        parsed = stackfile.read(name, folder)
    except StackFileError:
        return "it cannot be read"
    return ", ".join(sorted(({*parsed.config} - {"cluster"}) | ({*parsed.top} - {"config"})))
