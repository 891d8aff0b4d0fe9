"""The result of a guard's query that got no answer."""

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos.errors import Code, EndpointError, NotReady, TalosError
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.polling import assume, poll_until
from talos_stacks.lifecycle.health.unmet import Unknown

UNKNOWN = Unknown.from_error(TalosError("w1", Code.UNAVAILABLE, "connection refused"), "its config")


def test_unknown_cannot_be_read_as_no():
    with pytest.raises(TypeError, match="neither true nor false: connection refused"):
        bool(UNKNOWN)


async def test_polling_repeats_a_query_until_it_has_an_answer(memory):
    answers = [UNKNOWN, UNKNOWN, False]

    async def query():
        return answers.pop(0)

    assert await poll_until(memory["w1"].ref, query, memory.wait_options()) is False


async def test_polling_fails_with_the_reason(memory):
    async def query():
        return UNKNOWN

    with pytest.raises(NotReady, match="for its config; last seen: connection refused; check that the machine"):
        await poll_until(memory["w1"].ref, query, memory.wait_options())


def test_only_an_assumed_value_warns():
    lines = []

    assert assume(False, True, lines.append, "w1 counts as running") is False
    assert assume(UNKNOWN, True, lines.append, "w1 counts as running") is True
    assert lines == [progress.warning("", "w1 counts as running: connection refused")]


@pytest.mark.parametrize(
    ("error", "is_endpoint_failure"),
    [
        (EndpointError("w1", "no route"), True),
        (NotReady("w1", "the Kubernetes API", "no route", "check it"), False),
        (KubernetesError("cp1", None, "no route"), False),
    ],
)
def test_unknown_keeps_the_reason_of_each_client(error, is_endpoint_failure):
    unknown = Unknown.from_error(error)

    assert "no route" in unknown.seen
    assert unknown.is_endpoint_failure is is_endpoint_failure
