"""Previews skip Pulumi's checkpoints. Updates never do, because they could not resume."""

import os
import subprocess
import sys

import pytest

from talos_stacks.engine.stack import run_pulumi
from talos_stacks.engine.tools import PULUMI

pytestmark = pytest.mark.slow

SCRIPT = f"""#!/bin/sh
case "$1" in
  version) echo v{PULUMI.version} ;;
  preview | up) printf %s "${{PULUMI_SKIP_CHECKPOINTS-unset}}" ;;
  *) exit 1 ;;
esac
"""


@pytest.mark.parametrize(("command", "expected"), [("preview", "true"), ("up", "unset")])
def test_only_a_preview_skips_checkpoints(command, expected, tmp_path, monkeypatch):
    pulumi = tmp_path / "pulumi"
    pulumi.write_text(SCRIPT)
    pulumi.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.delenv("PULUMI_SKIP_CHECKPOINTS", raising=False)
    assert run_pulumi(pulumi, command).stdout == expected
    wrapper = [sys.executable, "-m", "talos_stacks.engine", command]
    assert subprocess.run(wrapper, cwd=tmp_path, capture_output=True, text=True, check=True).stdout == expected
