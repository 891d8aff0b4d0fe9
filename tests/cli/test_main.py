import argparse
import re
import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.cli.command_table import COMMAND_GROUPS, COMMANDS
from talos_stacks.cli.main import _parse_arguments, parser
from tests.checkout import VERSION
from tests.cli.support import ROOT, Run
from tests.versions import CONTRACT


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_has_help_with_examples_and_exit_codes(name: str, run: Run) -> None:
    code, out, _ = run(name, "--help")
    assert code == 0
    assert "examples:" in out and f"talos-stacks {name}" in out and "exit codes:" in out


def test_help_lists_the_commands_by_group(run: Run) -> None:
    code, out, _ = run("--help-all")
    assert code == 0
    assert all(f"    {name} " in out for name in COMMANDS) and "exit codes:" in out
    assert re.findall(r"^  (\w+):\n    (\S+)", out, re.M) == [
        ("Deploy", "new"),
        ("Inspect", "doctor"),
        ("Operate", "kubeconfig"),
        ("Migrate", "import"),
        ("Project", "update"),
        ("Pipeline", "take"),
    ]


def test_help_names_every_command_and_fits_on_one_screen(run: Run) -> None:
    code, out, _ = run("--help")
    lines = out.splitlines()
    assert code == 0 and len(lines) < 24 and max(map(len, lines)) <= 80
    assert set(COMMANDS) <= set(re.split(r"[\s,]+", out))
    assert re.findall(r"^([A-Z]\w+):", out, re.M) == [*COMMAND_GROUPS, "More"]


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("rehearsal", "rehearse"),
        ("stauts", "status"),
        ("apply", "up"),
        ("lab-down", "lab down"),
        ("talosconfig", "access --role os:admin --out talosconfig"),
        ("lab up", "rehearse"),
        ("lab stop", "lab down"),
        ("etcd snapshots", "etcd snapshot"),
    ],
)
def test_mistyped_command_gets_a_suggestion(typed: str, meant: str, run: Run) -> None:
    code, out, err = run(*typed.split())
    assert (code, out) == (1, "") and f"(did you mean `talos-stacks {meant}`?)" in err


@pytest.mark.parametrize(("typed", "meant"), [("", "--help"), ("help", "--help"), ("help lab down", "lab down --help")])
def test_help_is_also_a_command(typed: str, meant: str, run: Run) -> None:
    assert run(*typed.split()) == run(*meant.split())


@pytest.mark.parametrize("typed", ["up", "rehearse", "status", "lab down"])
def test_project_with_several_stacks_asks_for_the_option(typed, run, tmp_path, monkeypatch):
    monkeypatch.delenv("PULUMI_STACK", raising=False)
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\n")
    for name in ("prod", "stage"):
        (tmp_path / f"Pulumi.{name}.yaml").touch()
    code, _, err = run(*typed.split(), "--project", str(tmp_path))
    assert code == 1 and "name one with --stack: prod, stage" in err


@pytest.mark.parametrize(("typed", "meant"), [("check -s lab", "--stack"), ("check --json", "--output json")])
def test_option_of_pulumi_gets_a_suggestion(typed: str, meant: str, run: Run) -> None:
    code, _, err = run(*typed.split())
    assert code == 1 and f"(did you mean `{meant}`?)" in err


@pytest.mark.parametrize("typed", ["up prod", "rehearse STACK=prod", "lab down prod", "status prod"])
def test_stack_without_its_option_is_corrected(typed: str, run: Run) -> None:
    code, out, err = run(*typed.split())
    assert (code, out) == (1, "") and "to name a stack, use --stack prod;" in err


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("update --stack prod", "up"), ("login s3://state", "pulumi login"), ("login --local", "pulumi login")],
)
def test_command_used_in_pulumis_meaning_is_corrected(typed: str, meant: str, run: Run) -> None:
    code, out, err = run(*typed.split())
    assert (code, out) == (1, "") and f"run `talos-stacks {meant}`" in err


def test_version_prints_the_installed_version(run: Run) -> None:
    assert run("--version") == (0, f"talos-stacks {VERSION}\n", "")


def test_every_option_has_help() -> None:
    parsers, undescribed = [parser()], []
    for current in parsers:
        for action in current._actions:
            if isinstance(action, argparse._SubParsersAction):
                parsers += action.choices.values()
            elif not action.help or action.help.startswith("default"):
                undescribed.append(f"{current.prog} {action.dest}")
    assert len(parsers) > len(COMMANDS) and undescribed == []


@pytest.mark.parametrize(
    "arguments", [("nothing",), ("-x", "check"), ("render", "--colour"), ("explain", "a"), ("render", "--st", "lab")]
)
def test_invalid_arguments_exit_with_1_and_point_to_help(arguments: tuple[str, ...], run: Run) -> None:
    code, out, err = run(*arguments)
    assert (code, out) == (1, "")
    assert err.count("\n") == 1 and "--help" in err


@pytest.mark.parametrize(("rest", "command"), [(["snapshot"], "snapshot"), ([], "COMMAND")])
def test_options_before_a_subcommand_show_the_corrected_line(rest: list[str], command: str, run: Run) -> None:
    code, _, err = run("etcd", "--stack", "mine", *rest)
    assert code == 1 and f"options must follow the command: `talos-stacks etcd {command} --stack mine`" in err


@pytest.mark.parametrize(("arguments", "meant"), [(["--verison"], "--version"), (["etcd", "--hlep"], "--help")])
def test_mistyped_option_without_a_command_gets_a_suggestion(arguments: list[str], meant: str, run: Run) -> None:
    code, _, err = run(*arguments)
    assert code == 1 and f"did you mean `{meant}`?" in err


def test_options_before_the_command_show_the_corrected_line(run: Run) -> None:
    expected = (
        "talos-stacks: options must follow the command: `talos-stacks check --stack mine`; see `talos-stacks --help`"
    )
    for arguments in (("--stack", "mine", "check"), ("--stack=mine", "check")):
        code, out, err = run(*arguments)
        assert (code, out) == (1, "") and err.replace("--stack=mine", "--stack mine").startswith(expected)


def test_unknown_stack_error_lists_available_stacks(run: Run, checkout: Path) -> None:
    code, _, err = run("render", "--stack", "nowhere")
    assert (code, err) == (1, f"error: no stack nowhere in {checkout}; available stacks: lab\n")


def test_unexpected_error_shows_type_and_location_but_not_its_text(
    run: Run, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise ValueError("hunter2")

    monkeypatch.setattr("talos_stacks.cli.commands.render.prepare", fail)
    code, out, err = run("render")
    assert (code, out) == (1, "")
    assert (
        err.startswith("error: internal error: ValueError in talos_stacks.cli.commands.render line ")
        and "hunter2" not in err
    )


def test_piped_output_has_no_color(checkout: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NO_COLOR")
    command = [sys.executable, "-m", "talos_stacks.cli", "explain", "lab-worker-01", "version"]
    result = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=True)
    assert result.stdout == f"version = v1alpha1\n  set by Talos defaults for worker, contract {CONTRACT}\n"


def test_broken_pipe_prints_no_traceback(checkout: Path) -> None:
    command = f"{sys.executable} -m talos_stacks.cli explain lab-worker-01 machine | true"
    result = subprocess.run(["bash", "-c", command], cwd=ROOT, capture_output=True, text=True, check=True)
    assert "Traceback" not in result.stderr and "BrokenPipe" not in result.stderr


def test_console_script_matches_the_module() -> None:
    script = Path(sys.executable).with_name("talos-stacks")
    texts = [
        subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
        for command in ([str(script), "--help"], [sys.executable, "-m", "talos_stacks.cli", "--help"])
    ]
    assert texts[0] == texts[1] and "usage: talos-stacks" in texts[0]


@pytest.mark.parametrize("arguments", [("--stack", "lab", "--stack", "lab"), ("--stack", ""), ("--stack=",)])
@pytest.mark.parametrize("name", ["check", "render", "diff", "access", "draw"])
def test_stack_option_rejects_repeated_and_empty_values(
    name: str, arguments: tuple[str, ...], run: Run, checkout: Path
) -> None:
    code, out, err = run(name, *arguments)
    assert (code, out) == (1, "") and "--stack" in err and err.count("\n") == 1


@pytest.mark.parametrize(
    ("line", "meant"),
    [
        ("up --stop-afer 2h", "--stop-after"),
        ("up --all --stop=2h", "--stop-after"),
        ("up --diff --stak prod", "--stack"),
        ("up --yse", "--yes"),
        ("etcd status --ouput json", "--output"),
    ],
)
def test_mistyped_option_gets_a_suggestion(line, meant, run, checkout, fake_pulumi):
    code, _, err = run(*line.split())
    assert code == 1 and f"(did you mean `{meant}`?)" in err and not (fake_pulumi / "arguments").exists()


@pytest.mark.parametrize("line", ["up --no-refresh", "preview --no-refresh", "etcd restore f --no-discard-current"])
def test_negated_option_is_not_corrected_to_its_opposite(line, run, checkout, fake_pulumi):
    code, _, err = run(*line.split())
    assert code == 1 and "has no opposite" in err and not (fake_pulumi / "arguments").exists()


def test_no_option_of_pulumi_is_taken_for_a_mistyped_one(engine, tmp_path):
    variables = {"PULUMI_HOME": str(tmp_path), "PULUMI_BACKEND_URL": f"file://{tmp_path}"}
    variables |= {"PULUMI_EXPERIMENTAL": "true", "PULUMI_SKIP_UPDATE_CHECK": "true"}
    page = subprocess.check_output([engine, "up", "--help"], env=variables, text=True)
    names = set(re.findall(r"(?m)^ +(?:-\w, )?(--[\w-]+)", page)) - {
        "--help",
        "--refresh",
        "--stack",
        "--verbose",
        "--yes",
    }
    words = [*(f"{name}=1" for name in sorted(names)), "--message", "--stop-afer"]
    assert "--plan" in names and _parse_arguments(["up", *words]).pulumi_options == words
