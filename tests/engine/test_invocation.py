"""A program reads its operation and its targets from the Pulumi command that runs it."""

import subprocess
from pathlib import Path
from unittest.mock import Mock

import psutil
import pytest

from talos_stacks.engine import invocation
from talos_stacks.engine.flags import flag_names, selects_resources, without_flag
from talos_stacks.engine.invocation import Invocation, invocations, is_partial_update, is_refreshing
from talos_stacks.engine.stack import PulumiStack


@pytest.mark.parametrize(
    ("command", "operation"),
    [
        ("up --refresh --run-program -m destroy", "up"),
        ("--cwd refresh -s destroy pre", "preview"),
        ("--color never dn --stack up", "destroy"),
        ("--non-interactive refresh", "refresh"),
        ("-es refresh -m up pre", "preview"),
        ("stack export", None),
    ],
)
def test_operation_is_not_confused_with_the_value_of_a_flag(command, operation):
    assert Invocation(command.split(), None).operation == operation


@pytest.mark.parametrize(
    ("options", "targets"),
    [
        ("-t urn --target=a=b --target c", ["urn", "a=b", "c"]),
        ("-yt urn", ["urn"]),
        ("-turn", ["urn"]),
        ("-t=urn", ["urn"]),
        ("-yfrt=urn", ["urn"]),
        ("-r -t urn", ["urn"]),
        ("-dx urn", ["urn"]),
        ("-stest -mtext -ysnext -r=true -p4", []),
        ("-m -t --message --target -ym -turn", []),
        ("-- -t urn", []),
    ],
)
def test_flags_are_read_as_pulumi_reads_them(options, targets):
    assert list(Invocation(options.split(), None).values("--target", "-t", "-x")) == targets
    assert selects_resources(options.split(), {}) is bool(targets)


def test_combined_flags_are_listed_one_by_one():
    assert flag_names(["up", "-ysprod", "--refresh=true", "-m", "-j"]) == ["-y", "-s", "--refresh", "-m"]


@pytest.mark.parametrize("options", ["-ys prod", "-ysprod", "-s lab --stack=prod", "-s prod -m -slab"])
def test_wrapper_selects_the_stack_that_pulumi_will_use(options, monkeypatch):
    monkeypatch.setenv("PULUMI_STACK", "lab")
    assert PulumiStack.selected_by(Path("pulumi"), ["up", *options.split()]).name == "prod"


def test_inline_program_ignores_the_commands_of_other_stacks(tmp_path):
    command = ["pulumi", "-c", "echo; read line", "refresh", "--client=x", "--stack", "org/project/prod", "-t", "urn"]
    with subprocess.Popen(command, executable="sh", cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as run:
        run.stdout.readline()
        assert [(found.operation, found.folder) for found in invocations("prod")] == [("refresh", tmp_path.resolve())]
        assert is_partial_update("prod") and not is_partial_update("lab")
        assert invocations("lab") == []


def test_inline_program_reads_the_flags_that_a_wrapper_adds(tmp_path):
    wrapper = tmp_path / "pulumi"
    wrapper.write_text("""sh -c 'echo; read line' "$@" --target urn; true""")
    command = ["sh", wrapper, "up", "--client=x", "--stack", "prod"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as run:
        run.stdout.readline()
        assert [list(found.values("--target")) for found in invocations("prod")] == [["urn"]]


def test_program_finds_the_command_above_its_host_past_a_process_that_it_cannot_read(monkeypatch):
    lines = ["python __main__.py", "", "host 127.0.0.1:40000", "pulumi up", "pulumi destroy"]
    details = {"cwd": None, "environ": {}, "create_time": 0}
    program, *parents = (Mock(cmdline=line.split, as_dict=lambda _: details, children=lambda **_: []) for line in lines)
    program.parents.return_value = parents
    monkeypatch.setattr(invocation, "psutil", Mock(Process=lambda: program))
    assert [found.operation for found in invocations()] == ["up"]


@pytest.mark.parametrize(("name", "is_partial"), [("EXCLUDE", True), ("X", False)])
def test_variable_of_a_long_flag_makes_an_update_partial(monkeypatch, name, is_partial):
    monkeypatch.setenv(f"PULUMI_OPTION_{name}", "urn")
    assert is_partial_update("lab") is is_partial


def test_inline_program_reads_the_variables_of_its_command():
    command = ["pulumi", "-c", "echo; read line", "up", "--client=x", "--stack", "prod"]
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, executable="sh", env={"PULUMI_OPTION_TARGET": "urn"}, **streams) as run:
        run.stdout.readline()
        assert is_partial_update("prod") and not is_partial_update("lab")


@pytest.mark.parametrize(
    ("options", "variable", "expected"),
    [("-yr", "", True), ("", "true", True), ("--refresh=false", "true", False), ("-m -r", "", False)],
)
def test_refresh_is_recognized_in_every_form(monkeypatch, options, variable, expected):
    command = Invocation(options.split(), None, environment={"PULUMI_OPTION_REFRESH": variable})
    monkeypatch.setattr("talos_stacks.engine.invocation.invocations", lambda _: [command])
    assert is_refreshing("lab") is expected


def fake_process(pid, line, **environment):
    details = {"cwd": None, "environ": environment, "create_time": pid}
    return Mock(pid=pid, cmdline=line.split, as_dict=lambda _: details)


INLINE = "pulumi up --client=a --stack prod"


@pytest.mark.parametrize(
    ("child", "stack", "pids"),
    [
        pytest.param(fake_process(2, INLINE), "prod", [1], id="the copy that starts a plugin"),
        pytest.param(fake_process(2, INLINE, PULUMI_OPTION_TARGET="urn"), "prod", [2], id="below a wrapper"),
        pytest.param(fake_process(2, "pulumi destroy --stack prod"), "prod", [1], id="no inline program"),
        pytest.param(fake_process(2, "pulumi up --client=b --stack lab"), None, [1, 2], id="any stack"),
        pytest.param(Mock(**{"cmdline.side_effect": psutil.AccessDenied}), "prod", [1], id="another user's"),
    ],
)
def test_inline_program_tells_its_command_from_its_other_children(monkeypatch, child, stack, pids):
    program = Mock(children=lambda **_: [fake_process(1, INLINE), child])
    monkeypatch.setattr(invocation, "psutil", Mock(Process=lambda: program, Error=psutil.Error))
    monkeypatch.setattr(invocation, "may_have_children", lambda: True)
    found = [(command.pid, command.started, command.folder) for command in invocations(stack)]
    assert found == [(pid, pid, None) for pid in pids]


@pytest.mark.parametrize(
    ("value", "kept"),
    [(None, "-y --replaced=a"), ("a", "--replace b -y --replace=c --replaced=a")],
)
def test_flag_is_removed_in_both_forms_and_only_with_the_given_value(value, kept):
    words = ["--replace", "a", "--replace", "b", "-y", "--replace=a", "--replace=c", "--replaced=a"]
    assert without_flag(words, "--replace", value) == kept.split()
