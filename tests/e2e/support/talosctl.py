"""Operate a node manually: with the real ``talosctl`` if it is installed, and otherwise with the same API calls."""

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import reset_node, upgrade_talos
from tests.waiting import eventually
from tools.programs import find_program

TALOSCTL = find_program("talosctl")


def talosctl(rehearsal: Rehearsal, name: str, *arguments: str) -> str:
    """Run the real talosctl against a node, and return its output."""
    file = rehearsal.run.folder / "talosconfig"
    file.touch(mode=0o600)
    file.write_text(rehearsal.talosconfig())
    return rehearsal.command(str(TALOSCTL), *arguments, "--nodes", rehearsal.node(name)["address"])


def reset(rehearsal: Rehearsal, name: str) -> None:
    """Reset a node gracefully, and wait until it boots into maintenance mode."""
    since = len(rehearsal.journal())
    if TALOSCTL:
        talosctl(rehearsal, name, "reset", "--reboot", "--wait=false")
    else:
        rehearsal.call(reset_node, rehearsal.talosconfig(), rehearsal.node(name)["address"])
    eventually(lambda: name in rehearsal.machines_with("boot", since), what=f"the boot of {name}")


def upgrade(rehearsal: Rehearsal, name: str, image: str) -> None:
    """Install an image on a node, and wait until the node runs again."""
    since = len(rehearsal.journal())
    rehearsal.fault(name, "reboot-late", seconds=400)  # talosctl misses a reboot of less than a second.
    if TALOSCTL:
        talosctl(rehearsal, name, "upgrade", "--image", image, "--timeout", "2m")
    else:
        rehearsal.call(upgrade_talos, rehearsal.talosconfig(), rehearsal.node(name)["address"], image)
    eventually(lambda: name in rehearsal.machines_with("running", since), what=f"the return of {name}")
    rehearsal.clear(name, "reboot-late")
