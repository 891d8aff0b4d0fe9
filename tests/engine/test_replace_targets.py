"""A program finds the targets of `--replace` in the command line of the Pulumi that started it."""

import json
import os
import shlex
import subprocess
import sys

import pytest

from talos_stacks.engine.invocation import is_targeted

PROGRAM = "import json; from talos_stacks.engine.invocation import *; print(json.dumps(replace_targets()))"
URN = "urn:pulumi:home::talos-stacks::a:b:Node$c:d/e:Vm::worker-1"
ADDRESS = "127.0.0.1:40000"
FLAGS = ["up", "--replace", "one", "--target", "other", "--replace=two=2", "--target-replace", "three"]
TARGETS = ["one", "two=2", "three"]
HOST = ["pulumi-language-python", ADDRESS]
OUTER = ["pulumi", "up", "--replace", "outer"]


def targets_below(ancestors):
    """Return what a program finds below processes with these names and arguments, the outermost first."""
    # The variables keep each child's arguments out of its parent's command line.
    variables = {"LEVEL_0": shlex.join(["exec", sys.executable, "-c", PROGRAM])}
    for level, (name, *arguments) in enumerate(reversed(ancestors)):
        shell = ["bash", "-c", f'(eval "$LEVEL_{level}"); true', "bash", *arguments]
        variables[f"LEVEL_{level + 1}"] = shlex.join(["exec", "-a", name, *shell])
    command = ["bash", "-c", f'eval "$LEVEL_{len(ancestors)}"']
    return json.loads(subprocess.check_output(command, env=os.environ | variables))


@pytest.mark.parametrize(
    ("ancestors", "targets"),
    [
        pytest.param([["pulumi", *FLAGS], HOST], TARGETS, id="usual"),
        pytest.param([["pulumi-3.274.1", *FLAGS], HOST], TARGETS, id="version in the name"),
        pytest.param([OUTER, ["iac", *FLAGS], HOST], TARGETS, id="wrapper named pulumi"),
        pytest.param([["iac", *FLAGS], HOST, ["pulumi.sh", "up"]], TARGETS, id="wrapper of the program"),
        pytest.param([["iac", *FLAGS], ["wrapper", f"host {ADDRESS}; true"], HOST], TARGETS, id="wrapper of the host"),
        pytest.param([OUTER, ["host", "127.0.0.1:50000"], ["iac", *FLAGS], HOST], TARGETS, id="nested"),
        pytest.param([OUTER], [], id="no plugin of the outer Pulumi"),
        pytest.param([OUTER, ["init"], HOST], [], id="orphaned host"),
    ],
)
def test_flags_are_read_from_the_process_that_started_the_language_host(ancestors, targets):
    assert targets_below(ancestors) == targets


@pytest.mark.parametrize(
    ("target", "matches"), [(URN, True), ("**::worker-*", True), ("*::worker-1", False), (URN[:-2], False)]
)
def test_patterns_match_as_in_pulumi(target, matches):
    assert is_targeted(URN, [target]) is matches
