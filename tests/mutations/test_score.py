"""The score counts a mutant as caught only if a test fails because of it."""

import os
import subprocess
import sys

import pytest
from cosmic_ray import work_item
from cosmic_ray.mutating import mutate_code

from tests.checkout import ROOT
from tests.mutations import scope
from tests.mutations.__main__ import draw, main, summarize
from tests.mutations.mutants import harmless, mutants_of
from tests.mutations.operators import OPERATORS
from tests.mutations.scope import EXCLUDED, KINDS, all_modules, modules_of

pytestmark = pytest.mark.slow

MODULE = "talos_stacks/core/secrets/masking.py"
TESTS = """
from talos_stacks.core.secrets.masking import add_secrets, mask_json

def test_strong():
    add_secrets(["a-long-secret-value"])
    assert "value" not in mask_json("a-long-secret-value")

def test_weak():
    assert mask_json("public") == "public"

def test_broken():
    assert False
"""
TRIALS = f"""
import pytest
from tests.mutations.mutants import mutants_of
from tests.mutations.selection import Candidate
from tests.mutations.trials import Trials

(mutant,) = [mutant for mutant in mutants_of("{MODULE}") if "mask_json unprotected" in mutant.job_id]
tests = [Candidate("", 0, f"test_a.py::test_{{name}}", 30, 0, 0) for name in ("strong", "weak", "broken")]
results = []
pytest.main([], plugins=[Trials([(mutant, [[test]]) for test in tests], lambda _, result: results.append(result))])
print(*(result.test_outcome.value for result in results))
"""
REACHING = """
import pytest
from talos_stacks.core.secrets.masking import mask_json

@pytest.fixture(scope="module")
def masked(): return mask_json("a")

def test_first(): mask_json("a")
def test_elsewhere(): pass
def test_again(): mask_json("a")
def test_shared(masked): pass
def test_shared_again(masked): pass
@pytest.mark.search
def test_search(): mask_json("a")
"""
SELECTION = f"""
import pathlib, pytest
from tests.mutations import reach, selection
from tests.mutations.mutants import mutants_of

reach.record_path = selection.record_path = lambda file: pathlib.Path(f"{{file}}.json")
pytest.main([], plugins=[reach])
(mutant,) = [mutant for mutant in mutants_of("{MODULE}") if "mask_json unprotected" in mutant.job_id]
rounds = selection.Selection(["test_a.py"]).rounds_for(mutant.mutations[0], 1000)
print(*sorted(test.test.partition("::test_")[2] for tests in rounds for test in tests))
"""


def last_line_of(script, tests, folder):
    (folder / "test_a.py").write_text(tests)
    (folder / "pytest.ini").touch()
    variables = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    return subprocess.check_output([sys.executable, "-c", script], cwd=folder, env=variables, text=True).splitlines()[
        -1
    ]


def test_only_a_test_that_fails_because_of_the_mutant_catches_it(tmp_path):
    assert last_line_of(TRIALS, TESTS, tmp_path) == "killed survived survived"


@pytest.mark.parametrize("name", OPERATORS)
def test_operator_follows_its_examples(name):
    for example in OPERATORS[name].examples():
        assert mutate_code(example.pre_mutation_code, OPERATORS[name], example.occurrence) == example.post_mutation_code


@pytest.mark.parametrize(
    ("name", "code", "mutated"),
    [
        ("dropped", "PortRequest(a, b, c, d)", "PortRequest(a, b, c, *([d] if False else ()))"),
        ("dropped", "PortRequest(a, b, c)", None),
        ("dropped", "PortRequest(a, b, purpose=c)", None),
        ("dropped", "PortRequest(*a, b, c, d)", None),
        ("dropped", "report(a, b=c)", None),
        ("unassigned", "def f(self):\n self.a = 1\n", "def f(self):\n if False: self.a = 1\n"),
        ("unassigned", "def f(a):\n a = 1\n", "def f(a):\n if False: a = 1\n"),
        ("unassigned", "def __init__(self):\n self.a = 1\n", None),
        ("unassigned", "def f(b):\n if b:\n  a = 1\n else:\n  a = 2\n", None),
        ("sign", "a += b", "a -= b"),
        ("sign", "a = b + [c]", None),
        ("constant", "a = True", "a = False"),
        ("constant", "a(Kind.B, Kind.C)", "a(Kind.C, Kind.C)"),
        ("constant", "a(Kind.B, Other.C, signal.D, signal.E)", None),
    ],
)
def test_operator_breaks_only_what_would_still_run(name, code, mutated):
    assert mutate_code(code, OPERATORS[name], 0) == mutated


def test_dropped_secret_is_still_an_output():
    assert mutate_code("a = pulumi.Output.secret(b)", OPERATORS["unprotected"], 0) == "a = pulumi.Output.from_input(b)"


def test_new_module_in_a_new_package_is_in_the_scope(tmp_path, monkeypatch):
    files = ["components/new/guard.py", "talos_stacks/new/deep/guard.py", "talos_stacks/simulator/new.py"]
    for file in files:
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).touch()
    monkeypatch.setattr(scope, "ROOT", tmp_path)
    assert all_modules.__wrapped__() == files[:2]


def test_every_exclusion_and_kind_names_something():
    assert [path for path in EXCLUDED if not (ROOT / path).exists()] == []
    assert [kind for kind in KINDS if not modules_of(kind)] == []


def test_path_selects_a_module_or_a_whole_folder():
    assert modules_of(MODULE) == [MODULE]
    assert modules_of("talos_stacks/mask") == modules_of("talos_stacks/simulator") == []
    assert "talos_stacks/lifecycle/workload/longhorn.py" in modules_of("talos_stacks/lifecycle")


def test_mutant_gets_each_test_that_reaches_its_line_itself_or_in_a_shared_fixture(tmp_path):
    assert last_line_of(SELECTION, REACHING, tmp_path) == "again first shared shared_again"


@pytest.mark.parametrize("section", ["equivalent", "wording"])
def test_harmless_mutant_is_in_the_scope_and_has_a_reason(section):
    assert [name for name, why in harmless(section).items() if not why or name.split()[0] not in all_modules()] == []


def test_seed_decides_the_sample():
    mutants = mutants_of(MODULE)
    assert len(draw(mutants, 5, "1")) == 5
    assert draw(mutants, 5, "1") == draw(mutants, 5, "1") != draw(mutants, 5, "2")


@pytest.mark.parametrize(("survivors", "passes"), [(1, True), (2, False)])
def test_score_leaves_out_the_equivalent_mutants(survivors, passes, capsys):
    equivalent, *mutants = mutants_of(MODULE)[:21]
    results = {
        mutant.job_id: work_item.WorkResult("normal", "", "survived" if index < survivors else "killed")
        for index, mutant in enumerate(mutants)
    }
    assert summarize([equivalent, *mutants], results, {equivalent.job_id: "a reason"}) == passes
    assert f"{20 - survivors} of 20" in capsys.readouterr().out


@pytest.mark.parametrize("option", ["--module", "--tests", "--sample"])
def test_unknown_value_is_rejected(option, capsys):
    with pytest.raises(SystemExit):
        main([option, "typo"])
    assert '"typo"' in capsys.readouterr().err
