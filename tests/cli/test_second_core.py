"""Work on a second core. Each case runs in a process of its own, because only a process without threads forks."""

import os
import subprocess
import sys

import pytest

from tests.checkout import ROOT

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        sys.platform != "linux" or len(os.sched_getaffinity(0)) < 2, reason="needs Linux with two cores"
    ),
]
PRELUDE = "import os, signal, threading; from talos_stacks.cli.second_core import computing; parent = os.getpid()\n"


def output_of(script):
    result = subprocess.run([sys.executable, "-c", PRELUDE + script], capture_output=True, text=True, check=True)
    assert result.stderr == ""
    return result.stdout.strip()


def test_result_comes_from_a_fork_unless_the_process_has_threads():
    script = """
with computing(os.getpid) as result:
    print(result() == parent)
threading.Thread(target=threading.Event().wait, daemon=True).start()
with computing(os.getpid) as result:
    print(result() == parent)
"""
    assert output_of(script).split() == ["False", "True"]


@pytest.mark.parametrize("failure", ["1 / 0", "os.kill(os.getpid(), signal.SIGKILL)"])
def test_function_runs_again_here_if_the_fork_fails(failure):
    script = f"""
with computing(lambda: "here" if os.getpid() == parent else {failure}) as result:
    print(result())
"""
    assert output_of(script) == "here"


def test_leaving_the_block_stops_the_fork():
    script = """
with computing(signal.pause):
    pass
try:
    os.wait()
except ChildProcessError:
    print("no child")
"""
    assert output_of(script) == "no child"


def test_render_writes_the_same_files_with_one_core_and_with_two(tmp_path):
    script = """
from talos_stacks.cli.main import main
os.register_at_fork(after_in_parent=lambda: print("forked"))
main(["render", "--project", {root!r}, "--stack", "prod", "--out", {out!r}])
"""
    one_core = "os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])"
    assert "forked" in output_of(script.format(root=str(ROOT), out=str(tmp_path / "two")))
    assert "forked" not in output_of(one_core + script.format(root=str(ROOT), out=str(tmp_path / "one")))
    one, two = (
        {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
        for folder in (tmp_path / "one", tmp_path / "two")
    )
    assert one and one == two
