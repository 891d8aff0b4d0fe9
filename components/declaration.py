"""Run a project's program under mocks, and print what it passes to its ``Cluster``.

``talos_stacks.engine.declaration`` starts this module in the project's folder, with the name of the stack, and
``--whole`` if the program is to run to its end.
"""

import json
import linecache
import os
import runpy
import socket
import sys
import traceback
from dataclasses import asdict
from pathlib import Path
from typing import Any, NoReturn, TextIO, override
from unittest.mock import patch

import pulumi
from pulumi.runtime import MockCallArgs, MockResourceArgs, Mocks
from pulumi.runtime.config import CONFIG

from talos_stacks.core.secrets.public import has_random_word, is_clearly_public, is_public_name
from talos_stacks.engine.declaration import FAILURE_HINT, Declaration, Problem
from talos_stacks.engine.stack_file import IN_PROGRAM
from talos_stacks.project import PROJECT
from talos_stacks.project.own_code import PROGRAM

from . import cluster
from .cluster_args import ClusterArgs
from .inputs.patches import read_patches
from .inputs.project_folder import project_folder, use_project_folder
from .inputs.topology import is_in_stack_file, read_given
from .testing import run_with_mocks
from .update.planning import Planning

_ADDRESSES = ("address", "publicAddress")
_OWN_FOLDERS = ("components", "talos_stacks")
_NO_NETWORK = "this command gives the program no network"
_LAB_PACKAGE = "lab:"
"""Starts the types of the lab's provider, which creates simulated machines."""


class _Run(Mocks):
    """One run of the program. It ends the process itself, so that nothing waits for pending resources."""

    def __init__(self, folder: Path, result: TextIO, *, is_whole: bool) -> None:
        self._is_whole = is_whole
        self._declared: Declaration | None = None
        self._folder, self._result = folder, result
        self._calls: list[str] = []
        self._has_lab_resources = False

    @override
    def new_resource(self, args: MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        return None, {}

    @override
    def call(self, args: MockCallArgs) -> tuple[dict[Any, Any], list[tuple[str, str]] | None]:
        self._calls.append(args.token)
        return {}, []

    def run_program(self) -> None:
        pulumi.runtime.register_stack_transformation(self._note_resource)
        try:
            with patch.object(cluster, "Planning", self._report_cluster):
                runpy.run_path(str(self._folder / PROGRAM), run_name="__main__")
        except (Exception, SystemExit) as error:
            if self._declared and (self._is_from_cluster(error) or _is_success(error)):
                self.end(self._declared)
            self.fail(error)
        if self._declared:
            self.end(self._declared)

    def _is_from_cluster(self, error: BaseException) -> bool:
        """The caller checks the cluster itself, and gives its errors their locations."""
        is_inside = False
        for frame, _ in traceback.walk_tb(error.__traceback__):
            is_own = self._is_own(Path(frame.f_code.co_filename))
            is_inside = frame.f_code is cluster.ClusterBase.__init__.__code__ or (is_inside and not is_own)
        return is_inside

    def _is_own(self, file: Path) -> bool:
        return file.is_relative_to(self._folder) and not _is_installed(file)

    def fail(self, error: BaseException) -> NoReturn:
        """Report an exception at the last line of the project's own code that it has passed."""
        frames = [(Path(frame.filename), frame.lineno) for frame in traceback.extract_tb(error.__traceback__)]
        if isinstance(error, SyntaxError) and error.filename:
            frames.append((Path(error.filename), error.lineno))
        own = [frame for frame in frames if self._is_own(frame[0])]
        path, line = own[-1] if own else (self._folder / PROGRAM, None)
        message = f"fails under mocks: {' '.join(_describe(error, linecache.getline(str(path), line or 0)).split())}"
        self.end(Declaration(problems=[(path.relative_to(self._folder).as_posix(), line, message, FAILURE_HINT)]))

    def end(self, declaration: Declaration) -> NoReturn:
        json.dump(asdict(declaration), self._result, default=str)
        self._result.flush()
        os._exit(0)

    def _note_resource(self, args: pulumi.ResourceTransformationArgs) -> None:
        self._has_lab_resources |= args.type_.startswith(_LAB_PACKAGE)

    def _report_cluster(self, args: ClusterArgs, opts: pulumi.ResourceOptions | None) -> Planning:
        """Every Output counts as unknown, because a value from a mock is not the real one."""
        use_project_folder(args.folder)
        if project_folder() != self._folder:
            message = "gives its cluster another `folder` than the project's, whose patches this command reads"
            self.end(Declaration(problems=[(PROGRAM, None, message, IN_PROGRAM)]))
        given = read_given(args.topology)
        draft = given.draft()
        patches, errors = read_patches(args.patches, self._folder)
        problems: list[Problem] = [(error.location.file, None, error.message, error.hint) for error in errors]
        has_unknown_address = any(path[:1] == ("nodes",) and path[2] in _ADDRESSES for path in given.outputs)
        self._declared = Declaration(
            cluster=draft.values,
            is_in_stack_file=given.is_plain and is_in_stack_file(draft.values),
            patches=patches,
            secrets=[*args.config_secrets, *_keys_in_own_namespace(args)],
            outputs=[(path, kind.name) for path, kind in draft.unknown.paths.items()],
            substitutes=sorted(draft.unknown.texts),
            invented=dict(draft.unknown.invented_texts),
            has_machines=bool(given.machines) or has_unknown_address or self._has_lab_resources,
            calls=sorted(set(self._calls)),
            problems=problems,
        )
        if not self._is_whole:
            self.end(self._declared)
        return Planning(args, opts)


def _is_success(error: BaseException) -> bool:
    return isinstance(error, SystemExit) and not error.code


def _describe(error: BaseException, source: str) -> str:
    """Describe an exception that has passed a line of ``source``. Its text may quote anything, such as a token."""
    kind, text = type(error).__name__, str(error)
    if isinstance(error, pulumi.RunError) and _is_raised_by_library(error):
        return text
    if _has_used_network(error):
        return f"{kind}: {_NO_NETWORK}"
    if isinstance(error, NameError | AttributeError | ImportError):
        name = getattr(error, "name_from", None) or error.name
        if name and name in source and is_public_name(name):
            return f"{kind} for {name}"
    return f"{kind}: {text}" if text and is_clearly_public("", text) and not has_random_word(text) else kind


def _is_raised_by_library(error: BaseException) -> bool:
    modules = [frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)]
    return any(module.startswith("talos_stacks.") for module in modules[-1:])


def _has_used_network(error: BaseException | None) -> bool:
    """A client library wraps the error of its socket."""
    return error is not None and (error.args == (_NO_NETWORK,) or _has_used_network(error.__context__))


def _keys_in_own_namespace(args: ClusterArgs) -> list[str]:
    namespace = args._config.name
    keys = (key.partition(":") for key in CONFIG.get())
    return [name for prefix, _, name in keys if prefix == namespace != PROJECT]


def _is_installed(file: Path) -> bool:
    """In a clone, the package is inside the project."""
    package = Path(__file__).resolve().parents[1]
    return "site-packages" in file.parts or any(file.is_relative_to(package / name) for name in _OWN_FOLDERS)


def _reject_network(event: str, arguments: tuple[Any, ...]) -> None:
    """Keep a client library in the program from reaching real infrastructure. This is no sandbox for hostile code."""
    is_sending = event in ("socket.connect", "socket.sendto") and arguments[0].family in (
        socket.AF_INET,
        socket.AF_INET6,
    )
    if is_sending or event in ("socket.getaddrinfo", "socket.gethostbyname"):
        raise PermissionError(_NO_NETWORK)


def main(stack: str, *options: str) -> None:
    result = os.fdopen(os.dup(sys.stdout.fileno()), "w", encoding="utf-8")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # What the program prints must not get into the result.
    sys.addaudithook(_reject_network)
    folder = Path.cwd().resolve()
    run = _Run(folder, result, is_whole="--whole" in options)
    try:
        run_with_mocks(run.run_program, stack=stack, folder=folder, mocks=run)
    except Exception as error:  # from a callback of the program
        run.fail(error)
    run.end(Declaration())


if __name__ == "__main__":
    main(*sys.argv[1:])
