"""Changes of single values keep the rest of a YAML text."""

from typing import Any

import pytest

from talos_stacks.findings import Path
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.editing import comments_of, dump_commented, excerpt_of, remove_value, set_value
from talos_stacks.machinery.yaml.spans import Comments

TEXT = """\
# héad
a:
    # about b
    b: "1" # beside b
    c: { d: 1, e: [x, y] }

    f:
    - g: 1 # beside the item
      h: |
        # text
    # about the second
    - two
empty: # fill in
# the end
"""


@pytest.mark.parametrize(
    ("path", "value", "old", "new"),
    [
        (("a", "b"), "off", '"1"', '"off"'),
        (("a", "c", "d"), "p,q", "d: 1", 'd: "p,q"'),
        (("a", "c", "n", "m"), 2, "y] }", 'y], "n": { m: 2 } }'),
        (("a", "c", "e", 2), "z", "y]", "y, z]"),
        (("a", "f", 2), {"k": 1, "l": 2}, "- two\n", "- two\n    - k: 1\n      l: 2\n"),
        (("a", "f", 0, "i"), ["p"], "# text\n", "# text\n      i: [p]\n"),
        (("a", "new", "key"), True, "- two\n", "- two\n    new:\n      key: true\n"),
        (("empty",), 1, "empty:", "empty: 1"),
        (("empty", "key"), 1, "# fill in\n", "# fill in\n  key: 1\n"),
    ],
)
@pytest.mark.parametrize(("mark", "ending"), [("", "\n"), ("\ufeff", "\r\n")])
def test_setting_a_value_changes_nothing_else(
    path: Path, value: Any, old: str, new: str, mark: str, ending: str
) -> None:
    expected = mark + TEXT.replace(old, new).replace("\n", ending)
    assert set_value(mark + TEXT.replace("\n", ending), path, value) == expected


@pytest.mark.parametrize("text", ["x: &x { c: 1 }\na: { b: *x }\n", "x: &x { b: { c: 1 } }\na: { <<: *x }\n", "a: 1"])
def test_value_behind_an_alias_or_a_scalar_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError, match=r"cannot set a\.b\.c"):
        set_value(text, ("a", "b", "c"), 2)


@pytest.mark.parametrize(
    ("path", "removed"),
    [
        (("a", "b"), '    # about b\n    b: "1" # beside b\n'),
        (("a", "c", "d"), "d: 1, "),
        (("a", "c", "e"), ", e: [x, y]"),
        (("a", "f", 1), "    # about the second\n    - two\n"),
        (("a", "f", 0, "g"), "g: 1 # beside the item\n      "),
        (("a", "missing"), ""),
    ],
)
def test_removing_a_value_removes_its_comments(path: Path, removed: str) -> None:
    assert remove_value(TEXT, path) == TEXT.replace(removed, "")


def test_removing_the_last_value_removes_its_parents() -> None:
    text = "a: 1\n---\n# gone\nb:\n  c: { d: 1 }\ne: 2\n"
    assert remove_value(text, ("b", "c", "d"), document=1) == "a: 1\n---\ne: 2\n"


def test_comments_belong_to_the_entry_beside_or_below_them() -> None:
    assert comments_of(TEXT) == {
        ("a",): Comments(("# héad",)),
        ("a", "b"): Comments(("# about b",), "# beside b"),
        ("a", "f", 0): Comments((), "# beside the item"),
        ("a", "f", 1): Comments(("# about the second",)),
        ("empty",): Comments((), "# fill in"),
    }


def test_excerpt_keeps_its_layout_under_another_key() -> None:
    values = {"moved": excerpt_of(TEXT, ("a", "f")), "list": ["p", "q"]}
    comments: dict[Path, Comments] = {("moved",): Comments(("# above",)), ("list", 1): Comments((), "# q")}
    assert dump_commented(values, comments) == (
        "# above\nmoved:\n- g: 1 # beside the item\n  h: |\n    # text\n# about the second\n- two\n"
        "list:\n  - p\n  - q # q\n"
    )
