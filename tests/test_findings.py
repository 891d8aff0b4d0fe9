"""Formatting of findings, paths and values."""

import pytest

from talos_stacks.findings import (
    NOTHING,
    Finding,
    FindingsError,
    Location,
    Path,
    format_path,
    join_names,
    merge_by_node,
    parse_path,
    plural,
    show,
)


def test_stack_file_finding_shows_path_value_and_hint() -> None:
    finding = Finding.at(("nodes", 2, "address"), "10.0.0.1", "is taken", "take another one")
    assert str(finding) == "nodes[2].address: 10.0.0.1 is taken; take another one"
    assert (finding.value, finding.location.path) == ("10.0.0.1", ("nodes", 2, "address"))
    assert str(Finding.at((), NOTHING, "is empty", "write it")) == "cluster: is empty; write it"


@pytest.mark.parametrize(
    ("place", "text"),
    [
        (Location(path=("nodes", 2, "address")), "nodes[2].address"),
        (Location("Pulumi.lab.yaml", 12, ("nodes", 2)), "Pulumi.lab.yaml:12: nodes[2]"),
        (Location("Pulumi.lab.yaml"), "Pulumi.lab.yaml"),
        (Location("patches/all/20-a.yaml", 3, ("machine",), "v1alpha1", ("cp1",)), "patches/all/20-a.yaml:3 (cp1)"),
        (Location(path=("machine",), document="v1alpha1", nodes=("a", "b", "c")), "machine configuration (a, b, c)"),
        (Location(nodes=("a", "b", "c", "d")), "machine configuration (a, b and 2 more)"),
    ],
)
def test_location_shows_its_known_parts(place: Location, text: str) -> None:
    assert str(place) == text


def test_check_id_comes_last() -> None:
    assert str(Finding(Location("a.yaml", 1), "is wrong", "correct it", check="yaml")).endswith("; correct it [yaml]")


def test_findings_that_differ_only_in_the_node_are_merged() -> None:
    places = [Location("a.yaml", 1, ("machine", at), "v1alpha1", (node,)) for at, node in enumerate("abca")]
    other = Finding(Location("a.yaml", 2, nodes=("a",)), "is wrong", "correct it")
    (first, second) = merge_by_node([*(Finding(place, "is wrong", "correct it") for place in places), other])
    assert first.location.nodes == ("a", "b", "c") and second == other


def test_error_shows_each_line_once() -> None:
    finding = Finding(Location("a.yaml"), "is wrong", "correct it")
    error = FindingsError([finding, finding, Finding(Location("b.yaml"), "is wrong", "correct it")])
    assert str(error) == "a.yaml: is wrong; correct it\nb.yaml: is wrong; correct it"
    assert len(error.findings) == 3


@pytest.mark.parametrize("path", [("machine", "disks", 0, "device"), ("machine", "install-x"), (), ("a", 0, 1)])
def test_path_of_plain_keys_round_trips(path: Path) -> None:
    assert parse_path(format_path(path)) == path


def test_names_are_joined_and_abbreviated():
    assert [join_names("abc"[:count]) for count in range(4)] == ["", "a", "a and b", "a, b and c"]
    assert join_names("abc", conjunction="or") == "a, b or c"
    assert join_names("abc", limit=3) == "a, b and c"
    assert join_names("abcde", limit=3) == "a, b and 3 more"
    assert join_names("ab", limit=1) == "a and 1 more"


def test_plural_follows_the_count():
    assert [plural(count, "node") for count in range(3)] == ["0 nodes", "1 node", "2 nodes"]
    assert plural(2, "patch", "patches") == "2 patches"


def test_keys_and_values_stay_on_one_short_line() -> None:
    assert format_path(("data", "a b\n")) == 'data."a b\\n"'
    assert show("-----BEGIN X-----") == "a block of text"
    assert len(show("x" * 500)) < 70
