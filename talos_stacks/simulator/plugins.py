"""What comes first on PATH inside the lab: the engine's wrapper, and stand-ins for plugins no registry carries."""

import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from shlex import join, quote

from talos_stacks.pulumi_cli.shims import language_host, script
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import chosen

STAND_INS = ("talos", "openstack", "proxmoxve", "scaleway")
"""Providers with a stand-in: folders of talos_stacks/simulator/fake_providers."""
PLATFORMS = {"bare-metal": (), "openstack": ("openstack",), "proxmox": ("proxmoxve",), "scaleway": ("scaleway",)}
"""Platforms the lab can be, with the providers that make their machines."""
PLATFORM_PROVIDERS = frozenset(provider for providers in PLATFORMS.values() for provider in providers)
"""Stood in for even with real plugins: the real ones would look for real hypervisors."""


def real_plugins() -> bool:
    """Tell whether the user's own plugins are to be used (LAB_PLUGINS=real)."""
    return chosen("LAB_PLUGINS")


def write(run: Run, engine: Path, sources: Sequence[Path]) -> None:
    """Fill the run's ``bin`` anew; ``sources`` are the stack files that the run has copies of."""
    shutil.rmtree(run.bin, ignore_errors=True)
    run.bin.mkdir()
    python = [sys.executable, "-P"]
    language_host(run.bin)
    if not shutil.which("pulumi-resource-pulumi-python"):
        script(run.bin / "pulumi-resource-pulumi-python", [*python, "-u", "-m", "pulumi.dynamic"])
    script(run.bin / "pulumi-resource-talos-lifecycle", [*python, "-m", "talos_stacks.lifecycle.provider"])
    for name in STAND_INS:
        if not real_plugins() or name in PLATFORM_PROVIDERS:
            script(run.bin / f"pulumi-resource-{name}", [*python, "-m", "talos_stacks.simulator.fake_providers", name])
    newer = " || ".join(f"[ {quote(str(each))} -nt {quote(str(run.project / each.name))} ]" for each in sources)
    refresh = join([*python, "-m", "talos_stacks.simulator.project", run.stack])
    script(
        run.bin / "pulumi",
        [str(engine), "--cwd", str(run.project)],
        before=f"if {newer}; then {refresh} || exit; fi",
    )


def declared(run: Run) -> dict[str, list[dict[str, str]]]:
    """Return the plugins in the run's ``bin`` as Pulumi.yaml declares them; of those on PATH alone the engine warns."""
    kinds = {"providers": "pulumi-resource-", "languages": "pulumi-language-"}
    names = {
        kind: [path.name.removeprefix(begin) for path in run.bin.glob(f"{begin}*")] for kind, begin in kinds.items()
    }
    return {kind: [{"name": name, "path": str(run.bin)} for name in sorted(found)] for kind, found in names.items()}


def missing() -> list[str]:
    """Return the real plugins that LAB_PLUGINS=real asks for and that are neither on PATH nor installed."""
    wanted = [name for name in STAND_INS if name not in PLATFORM_PROVIDERS] if real_plugins() else []
    names = [f"pulumi-resource-{name}" for name in wanted]
    return [name for name in names if not shutil.which(name) and not list(installed().glob(f"*/{name}"))]


def installed() -> Path:
    """Return the folder of the plugins in the user's own Pulumi home."""
    return Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi") / "plugins"


def share_installed(run: Run) -> None:
    """Let the run's engine see the plugins in the user's own Pulumi home, if they are to be used."""
    link = run.folder / "home" / "plugins"
    link.unlink() if link.is_symlink() else None
    if real_plugins() and installed().is_dir() and not link.exists():
        link.symlink_to(installed())
