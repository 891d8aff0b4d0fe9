"""Run a command inside a lab, with the lab's own commands and fake provider plugins first on its PATH."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from shlex import join, quote

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.internal_variables import LAB_PREFIX, RELAYS_MESSAGES
from talos_stacks.engine.labs import ONLY_IN_LAB
from talos_stacks.engine.launcher import forwarding, shell_code
from talos_stacks.engine.tools import PULUMI, format_version, version_of
from talos_stacks.engine.tools.shims import write_language_host, write_script
from talos_stacks.project import find_project
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.stack import read
from talos_stacks.topology.platforms import PROVIDERS

_PLATFORM_PROVIDERS = frozenset({"lab", *(provider.package for provider in PROVIDERS.values())})
"""Always fake, even with LAB_PLUGINS=real, because the real ones would contact real infrastructure."""
_FAKE_PROVIDERS = ("talos", *sorted(_PLATFORM_PROVIDERS))
"""The packages in ``fake_providers``."""


def wrap_command(run: Run, command: Sequence[str]) -> list[str]:
    """Return a command line that runs ``command`` in the lab's namespace.

    If the stack reaches its nodes through gateway port forwards, the command runs in the external network instead.
    With LAB_REMOTE, it runs where only public addresses and those in ``remoteAccess`` lead to the nodes.
    """
    settings, is_remote = run.settings(), is_enabled("LAB_REMOTE")
    is_outside = "outside" in settings and read(run.stack, Path(settings["root"])).uses_port_forwards
    if is_remote and "remote" not in settings and not is_outside:
        raise LabError(
            "LAB_REMOTE is set, but the lab was started without remoteAccess and publicAddress, or without an isolated"
            " network; add one of the keys to the stack file and start a new lab, or unset the variable"
        )
    if not settings.get("sealed"):
        return list(command)
    target = str(settings["pid"])
    if is_outside:
        target += f":{settings['outside']}"
    elif is_remote:
        target += f":{settings['remote']}"
    return [sys.executable, "-P", "-m", "talos_stacks.simulator.networking.namespace", target, *command]


def execute(run: Run, command: Sequence[str]) -> int:
    """Run a command in the lab's namespace and environment, and return its exit code."""
    with terminal_clock.paused(), forwarding() as signals:
        process = _spawn(run, command)
        signals.attach(process.send_signal)
        return shell_code(process.wait())


def _spawn(run: Run, command: Sequence[str]) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(wrap_command(run, command), env=run.environment())
    except OSError as error:
        raise LabError(f"{command[0]}: {error.strerror}") from error


def _lab_prefix(stack: str, project: Path) -> str:
    """Return the words that run a command in a stack's lab, from the current directory."""
    words = ["talos-stacks", "lab", "run", "--stack", stack]
    if project.resolve() != find_project():
        words += ["--project", str(project.resolve())]
    return join([*words, "--"])


@contextmanager
def hints_for_lab(stack: str, project: Path) -> Iterator[None]:
    """Make this process, and those that it starts during the block, suggest commands that run in a stack's lab."""
    before = os.environ.get(LAB_PREFIX)
    os.environ[LAB_PREFIX] = _lab_prefix(stack, project)
    try:
        yield
    finally:
        if before is None:
            del os.environ[LAB_PREFIX]
        else:
            os.environ[LAB_PREFIX] = before


def uses_real_plugins() -> bool:
    return is_enabled("LAB_PLUGINS")


SHARED_LIST_SUFFIX = ".shared"
"""Follows the name of a stack file's copy in that of the file which lists its shared files, one on each line."""
_IS_STALE = f"""is_stale() {{
  [ "$1" -nt "$2" ] && return
  [ -f "$2{SHARED_LIST_SUFFIX}" ] && while IFS= read -r shared; do
    if [ "$shared" -nt "$2" ] || [ ! -e "$shared" ]; then return 0; fi
  done <"$2{SHARED_LIST_SUFFIX}"
  return 1
}}"""
_CONFIG_NOTE = f"note: this change of the config stays in the lab: {ONLY_IN_LAB}"
_NOTE_CONFIG_CHANGE = f"""case "${RELAYS_MESSAGES}: $(printf '%s  ' "$@")" in
  :*" config "*" set "* | :*" config "*" set-all "* | :*" config "*" rm "* | :*" config "*" rm-all "*)
    echo {quote(_CONFIG_NOTE)} >&2 ;;
esac"""
"""Prints the note for the user's own `pulumi config`. A command that runs Pulumi sets the variable, and has its own."""


def write(run: Run, pulumi: Path, sources: Sequence[Path]) -> None:
    """Recreate the lab's ``bin``. Its ``pulumi`` first refreshes the stack file copies if their settings changed."""
    shutil.rmtree(run.bin, ignore_errors=True)
    run.bin.mkdir()
    python = [sys.executable, "-P"]
    # A wrapper, because the virtualenv's `bin` on PATH would shadow the user's Python.
    write_script(run.bin / "talos-stacks", [*python, "-m", "talos_stacks.cli"])
    write_language_host(run.bin, pulumi)
    if not shutil.which("pulumi-resource-pulumi-python"):
        # Without -P, as in Pulumi's own script, so that the project's modules are found.
        write_script(run.bin / "pulumi-resource-pulumi-python", [sys.executable, "-u", "-m", "pulumi.dynamic"])
    write_script(run.bin / "pulumi-resource-talos-lifecycle", [*python, "-m", "talos_stacks.engine.plugin"])
    for name in _FAKE_PROVIDERS:
        if not uses_real_plugins() or name in _PLATFORM_PROVIDERS:
            write_script(
                run.bin / f"pulumi-resource-{name}", [*python, "-m", "talos_stacks.simulator.fake_providers", name]
            )
    newer = " || ".join(join(["is_stale", str(source), str(run.project / source.name)]) for source in sources)
    refresh = join([*python, "-m", "talos_stacks.simulator.lab.project", run.stack])
    # Commands remember only the version of a binary, so they ask this script each time.
    version = version_of(PULUMI, pulumi)
    answer = f'[ "$*" = version ] && echo v{format_version(version)} && exit' if version else ":"
    write_script(
        run.bin / "pulumi",
        [str(pulumi), "--cwd", str(run.project)],
        before=f"{answer}\n{_IS_STALE}\nif {newer}; then {refresh} || exit; fi\n{_NOTE_CONFIG_CHANGE}",
    )


def plugin_declarations(run: Run) -> dict[str, list[dict[str, str]]]:
    """Return the ``plugins`` section of Pulumi.yaml. Pulumi warns about plugins that it finds only on PATH."""
    kinds = {"providers": "pulumi-resource-", "languages": "pulumi-language-"}
    names = {
        kind: [path.name.removeprefix(prefix) for path in run.bin.glob(f"{prefix}*")] for kind, prefix in kinds.items()
    }
    return {
        kind: [{"name": name, "path": str(run.bin)} for name in sorted(installed_names)]
        for kind, installed_names in names.items()
    }


def missing_real_plugins() -> list[str]:
    """Return the plugins that LAB_PLUGINS=real needs but that are neither on PATH nor installed."""
    required = [name for name in _FAKE_PROVIDERS if name not in _PLATFORM_PROVIDERS] if uses_real_plugins() else []
    names = [f"pulumi-resource-{name}" for name in required]
    return [name for name in names if not shutil.which(name) and not list(user_plugin_folder().glob(f"*/{name}"))]


def user_plugin_folder() -> Path:
    return Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi") / "plugins"


def link_user_plugins(run: Run) -> None:
    """Link the user's installed plugins into the lab's Pulumi home if LAB_PLUGINS=real, and unlink them otherwise."""
    link = run.folder / "home" / "plugins"
    if link.is_symlink():
        link.unlink()
    if uses_real_plugins() and user_plugin_folder().is_dir() and not link.exists():
        link.symlink_to(user_plugin_folder())
