"""Lock and read a user's kubeconfig or talosconfig, which has the credentials of several clusters."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.texts import read_text_file
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.pulumi_cli import locks


@contextmanager
def hold_user_config(path: Path, hint: str) -> Iterator[Path]:
    """Lock a config in which several clusters have a context, so that a run for another one loses none of them.

    Yields the file that a symlink leads to. Raises CliError with ``hint`` if that is not a regular file.
    """
    target = path.resolve()
    if target.exists() and not target.is_file():
        raise CliError(f"{path} is not a regular file; {hint}")
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with locks.hold(target.with_name(f".{target.name}.lock")):
        yield target


def read_user_config(path: Path, is_valid: Callable[[object], bool], problem: str) -> dict[str, Any]:
    """Return the only YAML document of a config, or {} if the file is missing or empty.

    Raises CliError with ``problem`` if the file has any other content.
    """
    if not path.is_file():
        return {}
    try:
        documents = [document for document in load(read_text_file(path)) if document]
    except ConfigError:  # Its message could quote a key.
        raise CliError(problem) from None
    if not documents:
        return {}
    if len(documents) > 1 or not is_valid(documents[0]):
        raise CliError(problem)
    return dict(documents[0])
