"""The lab's wrapper of Pulumi, when a command inside the lab writes it again."""

import os

from talos_stacks.engine.tools import PULUMI
from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.run import SETTINGS_FILE


def test_wrapper_of_a_lab_is_not_taken_for_pulumi(tmp_path, monkeypatch):
    wrapper, real = tmp_path / "lab/bin/pulumi", tmp_path / "bin/pulumi"
    write_script(real, ["/bin/sh", "-c", f"echo v{PULUMI.version}"])
    write_script(wrapper, [str(real)])
    (tmp_path / "lab" / SETTINGS_FILE).write_text("{}")
    monkeypatch.setenv("PATH", os.pathsep.join([str(wrapper.parent), str(real.parent)]))
    assert lifecycle._real_pulumi(print) == real
