"""Write the lab's ``bin`` folder, which is first on its PATH: the commands and the fake provider plugins."""

import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from shlex import join, quote

from talos_stacks.cli.deployed.labs import ONLY_IN_LAB
from talos_stacks.core.internal_variables import RELAYS_MESSAGES
from talos_stacks.engine.shims import write_language_host, write_script
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.topology.platforms import PROVIDERS

PLATFORM_PROVIDERS = frozenset({"lab", *(provider.package for provider in PROVIDERS.values())})
"""Always fake, even with LAB_PLUGINS=real, because the real ones would contact real infrastructure."""
FAKE_PROVIDERS = ("talos", *sorted(PLATFORM_PROVIDERS))
"""The packages in ``fake_providers``."""
_COMMANDS = {
    "talos-stacks": "talos_stacks.cli",
    "talos-stacks-lab": "talos_stacks.simulator",
    "talos-stacks-pulumi": "talos_stacks.cli.pulumi_alias",
}
"""The module of each command. They get wrappers: the virtualenv's ``bin`` on PATH would shadow the user's Python."""


def uses_real_plugins() -> bool:
    """Return whether LAB_PLUGINS=real selects the user's own plugins."""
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
    for command, module in _COMMANDS.items():
        write_script(run.bin / command, [*python, "-m", module])
    write_language_host(run.bin, pulumi)
    if not shutil.which("pulumi-resource-pulumi-python"):
        write_script(run.bin / "pulumi-resource-pulumi-python", [*python, "-u", "-m", "pulumi.dynamic"])
    write_script(run.bin / "pulumi-resource-talos-lifecycle", [*python, "-m", "talos_stacks.engine.plugin"])
    for name in FAKE_PROVIDERS:
        if not uses_real_plugins() or name in PLATFORM_PROVIDERS:
            write_script(
                run.bin / f"pulumi-resource-{name}", [*python, "-m", "talos_stacks.simulator.fake_providers", name]
            )
    newer = " || ".join(join(["is_stale", str(source), str(run.project / source.name)]) for source in sources)
    refresh = join([*python, "-m", "talos_stacks.simulator.lab.project", run.stack])
    write_script(
        run.bin / "pulumi",
        [str(pulumi), "--cwd", str(run.project)],
        before=f"{_IS_STALE}\nif {newer}; then {refresh} || exit; fi\n{_NOTE_CONFIG_CHANGE}",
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
    required = [name for name in FAKE_PROVIDERS if name not in PLATFORM_PROVIDERS] if uses_real_plugins() else []
    names = [f"pulumi-resource-{name}" for name in required]
    return [name for name in names if not shutil.which(name) and not list(user_plugin_folder().glob(f"*/{name}"))]


def user_plugin_folder() -> Path:
    """Return the plugin folder in the user's own Pulumi home."""
    return Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi") / "plugins"


def link_user_plugins(run: Run) -> None:
    """Link the user's installed plugins into the lab's Pulumi home if LAB_PLUGINS=real, and unlink them otherwise."""
    link = run.folder / "home" / "plugins"
    if link.is_symlink():
        link.unlink()
    if uses_real_plugins() and user_plugin_folder().is_dir() and not link.exists():
        link.symlink_to(user_plugin_folder())
