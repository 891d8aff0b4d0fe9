"""Every rule has a fixture that breaks it. A fixture's leading comments are the messages it must produce."""

from pathlib import Path

import pytest

from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.introspection import topology_model
from talos_stacks.topology.loader import _kind
from talos_stacks.topology.parsing import Draft, parse
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.rules import RULES
from talos_stacks.topology.rules.rule import Rule
from tests.topology.stacks import cluster, expected_messages, stack_files


def by_name(file: Path) -> str:
    return file.stem


@pytest.mark.parametrize("file", stack_files("valid"), ids=by_name)
def test_valid_stack_loads_without_warnings(file: Path) -> None:
    assert load(cluster(file)).warnings == ()


@pytest.mark.parametrize("file", stack_files("warned"), ids=by_name)
def test_stack_loads_with_expected_warnings(file: Path) -> None:
    assert [str(warning) for warning in load(cluster(file)).warnings] == expected_messages(file)


@pytest.mark.parametrize("file", stack_files("invalid"), ids=by_name)
def test_invalid_stack_reports_expected_errors(file: Path) -> None:
    with pytest.raises(TopologyError) as caught:
        load(cluster(file))
    assert [str(finding) for finding in caught.value.findings] == expected_messages(file)
    assert str(caught.value).splitlines() == expected_messages(file)


def test_ten_errors_are_reported_in_one_run() -> None:
    file = next(file for file in stack_files("invalid") if file.stem == "ten-errors")
    with pytest.raises(TopologyError) as caught:
        load(cluster(file))
    assert len({finding.location.path for finding in caught.value.findings}) == 10


def test_errors_never_show_secrets() -> None:
    for file in stack_files("invalid"):
        assert "not-to-be-shown" not in "\n".join(expected_messages(file))
    assert any("not-to-be-shown" in file.read_text() for file in stack_files("invalid"))


def rules_with_findings(file: Path) -> set[str]:
    raw = cluster(file)
    _, topology = parse(Draft(raw), topology_model(_kind(raw)))
    if topology is None:
        return set()
    kind = PLATFORMS.get(topology.platform.kind)
    rules = (*RULES, *(kind.rules if kind else ()))
    return {rule.check.__name__ for rule in rules if any(rule.check(topology))}


def all_rules() -> list[Rule[Topology]]:
    return [*RULES, *(rule for platform in PLATFORMS.values() for rule in platform.rules)]


def test_every_rule_has_a_fixture() -> None:
    broken = set[str]().union(
        *(rules_with_findings(file) for file in (*stack_files("invalid"), *stack_files("warned")))
    )
    assert {rule.check.__name__ for rule in all_rules()} <= broken


def test_rules_have_unique_names_and_docstrings() -> None:
    names = [rule.check.__name__ for rule in all_rules()]
    assert len(names) == len(set(names))
    assert all(rule.check.__doc__ for rule in all_rules())
