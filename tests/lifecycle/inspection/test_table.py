"""Every key of the stack file has a check on the node, or a reason why it has none."""

import re
from fnmatch import fnmatchcase

from talos_stacks.lifecycle.inspection.effects import CHECKED_ELSEWHERE, PROBED, UNCHECKED
from tests.checkout import ROOT

# The compatibility tests fail for a key of the schema that is not pinned.
PINNED = (ROOT / "tests/compatibility/pinned/stack_keys.txt").read_text().replace("[]", "").split()
KEYS = [key.removeprefix("cluster.") for key in PINNED if key.startswith("cluster.")]
LEAVES = [key for key in KEYS if not any(other.startswith(f"{key}.") for other in KEYS)]
PATTERNS = [
    prefix + choice
    for effect in (*PROBED, *CHECKED_ELSEWHERE, *UNCHECKED)
    for prefix, choices in re.findall(r"([^\s{]+)(?:\{(.*?)\})?", effect.keys)
    for choice in choices.split(",")
]


def test_every_key_is_in_exactly_one_row():
    assert [key for key in LEAVES if sum(fnmatchcase(key, pattern) for pattern in PATTERNS) != 1] == []


def test_every_entry_names_a_key():
    assert [pattern for pattern in PATTERNS if not any(fnmatchcase(key, pattern) for key in LEAVES)] == []
