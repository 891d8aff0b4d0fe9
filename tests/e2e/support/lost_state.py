"""Lose the state of a deployed stack, and rebuild it from the running cluster."""

import shutil

from tests.e2e.support.rehearsal import Rehearsal

DISRUPTIVE_EVENTS = {"boot", "deleted", "etcd-bootstrap", "installed", "power-off", "registered", "reset"}


class LostState:
    """Deletes the state and its backups, and keeps a talosconfig."""

    def __init__(self, rehearsal: Rehearsal) -> None:
        self._rehearsal, self._talosconfig = rehearsal, rehearsal.project / "talosconfig"
        self._talosconfig.write_text(rehearsal.talosconfig())
        for folder in ("stacks", "backups", "history"):
            shutil.rmtree(rehearsal.run.folder / "state/.pulumi" / folder, ignore_errors=True)

    def recover(self, *, fails: bool = False) -> str:
        return self._rehearsal.cli("recover", "--talosconfig", str(self._talosconfig), "--yes", fails=fails)
