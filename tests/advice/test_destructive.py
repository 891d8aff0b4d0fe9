"""Every piece of destructive advice is followed by a test, or is listed as one that was only read."""

import re
from pathlib import Path

import pytest

from tests.advice.collection import Text, guide_steps, messages
from tests.advice.destructive import actions_in, followed, is_followed

DELETES_CONTAINER = re.compile(
    r"delete (?:their Services and |the |this |that )?(?:crds?|namespaces?|pvc?|persistentvolume\w*)\b", re.IGNORECASE
)
NAMES_DATA = re.compile(r"deletes (?:every|the volumes' data)")


def only_read() -> set[tuple[str, str]]:
    listed = set()
    for line in Path(__file__).with_name("only_read.txt").read_text().splitlines():
        file, *actions = line.split()
        if file != "#":
            listed |= {(file, action) for action in actions}
    return listed


def test_destructive_advice_is_listed():
    listed, missing = only_read(), []
    for advice in (*messages(), *guide_steps()):
        for action in actions_in(advice):
            if not is_followed(advice) and (advice.file, action) not in listed:
                missing.append(f"[{action}] {advice}")
    assert missing == [], "mark a test with `follows`, or add the action to only_read.txt"


def test_every_followed_hint_exists():
    advice = (*messages(), *guide_steps())
    assert followed() and [marker for marker in followed() if not any(map(marker.covers, advice))] == []


def test_deletion_of_a_crd_namespace_or_volume_names_the_data():
    deleting = [advice for advice in (*messages(), *guide_steps()) if DELETES_CONTAINER.search(advice.text)]
    assert deleting and [str(advice) for advice in deleting if not NAMES_DATA.search(advice.text)] == []


@pytest.mark.parametrize(
    "hint",
    [
        "to change it, `kubectl delete` the object",
        "run `talosctl -n VALUE reset`",
        "comment out its entry",
        "if it has stopped, add --force",
        "fix it, or wipe the disk",
    ],
)
def test_destructive_advice_is_detected(hint):
    advice = Text("new.py", 1, hint)
    assert advice.is_advice and actions_in(advice)
