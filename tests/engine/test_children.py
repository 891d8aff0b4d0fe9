"""A process without children does not search for them, and the check leaves a child's exit code alone."""

import subprocess
import sys

import pytest

from tests.checkout import ROOT

PROGRAM = """
import os, subprocess, psutil
from talos_stacks.engine.invocation import invocations

searches = []
psutil.Process.children = lambda *_, **__: searches.append(1) or []
invocations()
print(len(searches))
child = subprocess.Popen(["sh", "-c", "exit 3"])
os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
invocations()
print(len(searches), child.wait())
"""


@pytest.mark.skipif(sys.platform != "linux", reason="other systems always search")
def test_only_a_process_with_a_child_searches_for_inline_programs():
    result = subprocess.run([sys.executable, "-c", PROGRAM], cwd=ROOT, capture_output=True, text=True, check=True)
    assert result.stdout.splitlines() == ["0", "1 3"]
