"""A program stops if the real Pulumi runs it, but Pulumi's command line cannot be found."""

import sys
from unittest.mock import Mock

import pulumi
import pytest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from talos_stacks.components.state import migrations

from talos_stacks.engine.invocation import UNKNOWN_COMMAND, Invocation
from talos_stacks.engine.tools.shims import write_script
from tests.checkout import ROOT

PROGRAM = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import pulumi
from talos_stacks.components.state.migrations import require_state_migrations
from talos_stacks.engine.invocation import replace_targets

require_state_migrations()
pulumi.log.info(f"targets: {{replace_targets()}}")
"""
HIDING_HOST = f"""
import os, runpy, sys
sys.argv.append(os.environ["ENGINE"])
runpy.run_path({str(ROOT / "talos_stacks/engine/tools/language_host.py")!r}, run_name="__main__")
"""


@pytest.fixture
def engine(engine, tmp_path):
    """Pulumi under another name."""
    renamed = tmp_path / "iac-3.281.0"
    renamed.symlink_to(engine)
    return renamed


def test_renamed_pulumi_is_found_and_a_hidden_one_stops_the_program(program, tmp_path):
    run = program(PROGRAM)
    assert "targets: ['**::w1']" in run("preview", "--replace", "**::w1").stdout
    host = tmp_path / "program" / "bin" / "pulumi-language-python"
    write_script(host, [sys.executable, "-P", "-c", HIDING_HOST], before='export ENGINE="$1"; shift')
    result = run("preview", "--replace", "**::w1")
    assert result.returncode and UNKNOWN_COMMAND in result.stdout and "targets:" not in result.stdout


def test_inline_program_does_not_take_an_outer_pulumi_for_its_own(monkeypatch):
    commands = [Invocation(["up"], None)]
    monkeypatch.setattr(migrations.settings, "get_monitor", lambda: Mock(ResourceMonitorStub))
    monkeypatch.setattr(pulumi, "get_root_directory", lambda: "")
    monkeypatch.setattr(migrations, "invocations", lambda _: commands)
    with pytest.raises(pulumi.RunError, match="cannot be found"):
        migrations.require_state_migrations()
    commands[0] = Invocation(["up", "--client=127.0.0.1:40000"], None)
    migrations.require_state_migrations()
