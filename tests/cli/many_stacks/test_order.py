"""Which stacks --all selects, and in which order."""

import json
import re
import shutil

import pytest

from tests.checkout import ROOT
from tests.cli.many_stacks.support import write_stacks
from tests.docs.outputs import assert_documented


def test_stacks_follow_their_predecessors_and_inherit_their_soaks(run, checkout):
    write_stacks(checkout, a=["b"], b=[{"stack": "c", "soak": 60}], c=[], d=[])
    code, out, err = run("stacks")
    assert (code, out) == (0, "c\nd\nb\na\n") and err.startswith("stage 1: c, d\nstage 2: b\nstage 3: a\n")
    last = json.loads(run("stacks", "--output", "json")[1])["stacks"][-1]
    assert last == {
        "stack": "a",
        "stage": 3,
        "after": [{"stack": "c", "soak": 60}, {"stack": "b", "soak": 0}],
        "backup": True,
    }


@pytest.mark.parametrize(
    ("stacks", "stages", "origin"),
    [
        ({"prod": [], "staging": []}, ["staging", "prod"], "prod follows staging because of their names"),
        ({"main": [], "test2": []}, ["test2", "main"], "because of their names"),
        ({"eu-live": [], "office": []}, ["office", "eu-live"], "because of their names"),
        ({"prodEU": [], "stagingEU": [], "EUMain": []}, ["stagingEU", "EUMain", "prodEU"], "their names"),
        ({"euPROD": [], "GitLab-prod": [], "usstaging": []}, ["usstaging", "GitLab-prod, euPROD"], "their names"),
        ({"prod": [], "prod-canary": [], "z-pre-prod": []}, ["prod-canary, z-pre-prod", "prod"], "their names"),
        ({"east": [], "west": []}, ["east, west"], "west follows east only by the alphabet"),
        ({"prod": [], "staging": ["prod"]}, ["prod", "staging"], "staging follows prod, as rollout.after says"),
        ({"dev": [], "prod": [], "staging": ["dev"]}, ["dev", "staging", "prod"], "prod follows staging because of"),
        ({"dev": [], "prod": ["dev"], "staging": ["dev"]}, ["dev", "staging", "prod"], "because of their names"),
    ],
)
def test_names_decide_where_no_stack_file_does(stacks, stages, origin, run, checkout):
    write_stacks(checkout, **stacks)
    _, out, err = run("stacks")
    assert out.split() == ", ".join(stages).split(", ") and origin in " ".join(err.split())
    assert re.findall(r"^stage \d: (.*)", err, re.M) == stages


def test_guide_shows_the_stages(run, checkout):
    write_stacks(checkout, prod=[], staging=[])
    assert_documented("stacks-stages", run("stacks")[2])


def test_every_stack_file_with_a_cluster_is_rehearsed(run, checkout):
    write_stacks(checkout, prod=[])
    shutil.copy(ROOT / "Pulumi.staging-foundation.yaml", checkout)
    assert run("stacks", "--to-rehearse") == (0, "lab\nprod\n", "")


def test_foundation_precedes_its_cluster(run, checkout):
    for name in ("staging", "staging-foundation"):
        shutil.copy(ROOT / f"Pulumi.{name}.yaml", checkout)
    assert run("stacks")[1] == "staging-foundation\nstaging\n"
    write_stacks(checkout, prod=[])
    assert run("stacks")[2].startswith("stage 1: staging-foundation, staging\nstage 2: prod\n")


def test_real_cluster_named_lab_is_selected(run, checkout):
    assert run("stacks")[1] == ""
    shutil.copy(ROOT / "Pulumi.homelab.yaml", checkout / "Pulumi.lab.yaml")
    assert run("stacks")[1] == "lab\n"


@pytest.mark.parametrize(
    ("after", "error"),
    [
        (["wset"], 'is not a stack of this project (did you mean "west"?)'),
        (["east"], "is this stack"),
        (["north"], "forms the cycle east after north after west after east"),
        (["west", {"stack": "west", "soak": 5}], "twice"),
        ([{"stack": "west", "soak": "1h"}], "3600"),
        (["../west"], "valid stack name"),
        ("west", "list"),
    ],
)
def test_invalid_order_is_located_and_changes_no_stack(after, error, run, checkout):
    write_stacks(checkout, east=after, north=["west"], west=["east"])
    code, out, _ = run("check", "--stack", "east")
    assert code == 2 and error in out and "Pulumi.east.yaml:" in out and "rollout.after" in out
    code, _, err = run("up", "--all", "--yes")
    assert code == 1 and error in err and "no stack was changed" in err
    code, out, _ = run("stacks")
    assert (code, sorted(out.split())) == (2, ["east", "north", "west"])


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("status --all --stack lab", "--stack is for one stack"),
        ("status --all --talosconfig file", "--talosconfig is for one stack"),
        ("status --all --output html", "use text or json"),
        ("preview --all --stack lab", "--stack is for one stack"),
        ("up --all --power-cycle node", "--power-cycle is for one stack"),
        ("up --stage 1", "add --all"),
        ("up --all --target=urn", "cannot be passed on"),
        ("up --all --plans . --refresh", "could add changes"),
    ],
)
def test_options_that_do_not_fit_together_are_rejected(command, error, run, checkout):
    code, _, err = run(*command.split())
    assert code == 1 and error in err
