"""Give a project its manual, and decide which commands run in one that a newer release has written."""

import argparse

from talos_stacks.cli.options import project_folder
from talos_stacks.cli.output.terminal import warn
from talos_stacks.core.errors import CliError
from talos_stacks.project.manual import restore_manual
from talos_stacks.project.release import describe_newer_project

_ALLOWED = frozenset(
    {
        *("access", "doctor", "export", "kubeconfig", "lab", "login", "stacks", "status"),
        *("etcd decrypt", "etcd snapshot", "etcd status"),
    }
)
"""The commands that change no state, no real node and no file of the project, and that an emergency may need."""


def prepare_project(options: argparse.Namespace) -> None:
    """Restore the manual. Raises CliError if a newer release has written the project, except for ``_ALLOWED``."""
    if "project" not in options:
        return
    try:
        folder = project_folder(options)
    except CliError:  # The command reports that, if it needs a project.
        return
    problem = describe_newer_project(folder)
    if problem or options.command != "update":  # An update renews the manual itself, after its question.
        restore_manual(folder)
    if not problem:
        return
    subcommand = vars(options).get(options.command)
    if _ALLOWED.isdisjoint((options.command, f"{options.command} {subcommand}")):
        raise CliError(problem)
    warn(problem)
