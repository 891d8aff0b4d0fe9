"""The lab's credential files follow its updates."""

import json

from talos_stacks.engine.processes import wait_until
from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator.rehearsal.report import current_credentials
from talos_stacks.simulator.run import Run


def test_update_inside_a_shell_writes_private_credentials_before_the_shell_ends(tmp_path):
    run = Run("trial", tmp_path)
    run.create()
    write_script(run.bin / "pulumi", ["sh", "-c", 'echo "$0"', json.dumps({"kubeconfig": "k", "talosconfig": "t"})])
    history, file = run.folder / "state/.pulumi/history/project/trial", run.folder / "talosconfig"
    history.mkdir(parents=True)
    with current_credentials(run):
        assert not file.exists()
        (history / "trial-1.history.json").touch()
        wait_until(file.exists, within=60)
        assert (file.read_text(), file.stat().st_mode & 0o777) == ("t", 0o600)
