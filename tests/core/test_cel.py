"""CEL expressions on Kubernetes objects."""

import subprocess
import sys

import pytest

from talos_stacks.core.cel import Expression, ExpressionError
from talos_stacks.topology import Rollout

pytestmark = pytest.mark.slow

OBJECT = {
    "kind": "Kafka",
    "spec": {"replicas": 3},
    "status": {"ready": 2, "conditions": [{"type": "Up", "status": "True"}]},
}


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("status.ready == spec.replicas", False),
        ("object.status.ready >= 2 && kind.startsWith('K')", True),
        ("status.conditions.exists(c, c.type == 'Up' && c.status == 'True')", True),
        ("!has(status.error) && type(status.ready) == int", True),
    ],
)
def test_expression_reads_the_object(text: str, result: bool) -> None:
    assert Expression(text).evaluate(OBJECT) is result


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("status.ready ==\n  = 3", "syntax error at line 2, column 3"),
        ("status.conditions.all(c, d.status == 'True')", "unknown variable d"),
        ("status.conditions.all(c, true) && c.type == 'Up'", "unknown variable c"),
        ("status.items.map(x, x > 0, x) == []", r"map takes .*, so put a condition into filter\(\) before it"),
        ("status.conditions.all(true)", "all takes a variable name and an expression"),
        ("has()", "has needs an argument"),
        pytest.param("(" * 300 + "true" + ")" * 300, "it is nested too deeply", id="nested"),
        ("kind.lowerAscii() == 'kafka'", "unknown function lowerAscii"),
    ],
)
def test_invalid_expression_is_rejected_without_an_object(text: str, error: str) -> None:
    with pytest.raises(ExpressionError, match=f"^{error}$"):
        Expression(text)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("status.a == 1 || " * 1000 + "true", "longer than 10,000 characters"),
        ("status.a.all(x, " * 5 + "true)))))", "more than 4 loops"),
        (f"{list(range(200))}.all(x, " * 4 + "status.ready))))", "more than 200,000 steps"),
        ("['a']" + ".map(x, x + x)" * 60 + " == status.a", "more than 200,000 steps"),
        ("[1]" + ".map(x, [x, x])" * 60 + " == status.a", "more than 200,000 steps"),
        ("kind == '" + "\\" * 200, "no closing quote"),
        ("status.readyReplicas + 1", "is never true"),
        ("(size(status.members))", "is never true"),
        ("status.conditions.filter(c, c.ok)", "is never true"),
        ("status.ok ? 'yes' : -spec.a", "is never true"),
    ],
    ids=lambda text: text[:16],
)
def test_stack_file_rejects_an_expression_that_cannot_pass(text: str, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        Rollout.model_validate({"healthChecks": [{"expr": text}]})


@pytest.mark.parametrize(
    "text", ["status.ok", "!status['a']", "spec.a ? true : false", "kind != '' // it's", "bool(kind)"]
)
def test_expression_that_may_be_a_boolean_is_accepted(text: str) -> None:
    assert Expression(text).can_be_true


def test_loop_over_a_large_list_is_within_the_limit() -> None:
    members = [{"state": "up"}] * 5000
    assert Expression("status.members.all(m, m.state == 'up')").evaluate({"status": {"members": members}}) is True


@pytest.mark.parametrize("text", ["status.members.all(m, m.up)", " && ".join(["status.up"] * 60)], ids=["loop", "and"])
def test_many_missing_fields_give_one_short_error(text: str) -> None:
    with pytest.raises(ExpressionError, match=r"^no such member in mapping: 'up'$"):
        Expression(text).evaluate({"status": {"members": [{}] * 60}})


def test_loop_over_null_is_an_expression_error() -> None:
    with pytest.raises(ExpressionError, match="not iterable"):
        Expression("status.conditions.all(c, c.status == 'True')").evaluate({"status": {"conditions": None}})


def test_description_has_the_values_that_the_expression_reads() -> None:
    expression = Expression("status.ready == spec.size && status.conditions.all(c, c.status == 'True')")
    expected = 'status.ready is 2, spec.size is missing, status.conditions is {"Up": "True"}'
    assert expression.describe_inputs(OBJECT) == expected


def test_library_is_not_loaded_for_presets() -> None:
    script = (
        "import sys; from talos_stacks.topology import Rollout;"
        "from talos_stacks.lifecycle.workload import probe, spec;"
        "Rollout.model_validate({'healthChecks': ['longhorn']}); probe.WorkloadProbe([spec.Check('longhorn')]);"
        "print('celpy' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, text=True).stdout == "False\n"
