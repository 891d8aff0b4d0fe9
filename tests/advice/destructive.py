"""The advice that erases, deletes, forces, rolls back or comments out, and how each piece was verified."""

import ast
import re
from dataclasses import dataclass
from functools import cache

from tests.advice.collection import Text
from tests.checkout import ROOT

_MARKER = "pytest.mark.follows"
_STARTS = r"(?:^|[;.:,] |\bor |\band |\bthen |\bfirst |\balso |\| )"
ACTIONS = {
    "comment-out": r"comment out|leave (?:them|the node's entry) out",
    "delete": rf"{_STARTS}(?<!\$patch: )(?<!^VALUE: )delete |kubectl .*delete|qm destroy"
    r"|(?:openstack|scw) [^`]*delete\b"
    "|recreate the object",
    "destroy": r"`talos-stacks destroy|or destroy ",
    "force": r"--force|--discard-current|--lost|--power-cycle|RECONFIGURE=|=VALUE talos-stacks|kubectl annotate.*-`",
    "forget": r"pulumi (?:state (?:delete|taint|unprotect)|stack rm|config rm)",
    "migrate": r"storage migration",
    "rejoin": r"`talos-stacks etcd rejoin|^rejoin VALUE$",
    "remove-member": r"remove-member|etcdctl member remove",
    "replace": r"talos-stacks (?:(?<!^talos-stacks )replace|replace (?!VALUE$)|up --replace)",
    "reset": rf"`talos-stacks reset|`talosctl [^`]*reset|{_STARTS}reset (?:it|the|that|or) ",
    "restore": r"`talos-stacks etcd restore|recover [^`]*--restore|^restore SNAPSHOT$",
    "retire": rf"set `retire: true`|{_STARTS}retire ",
    "roll-back": r"`talosctl [^`]*rollback",
    "wipe": rf"{_STARTS}wipe |`talos(?:ctl|-stacks) [^`]*wipe ",
}


@dataclass(frozen=True)
class Followed:
    """The marker ``follows(file, phrase)`` of a test that follows a hint, or takes a step of a guide."""

    file: str
    """The end of the path of the module or the guide."""
    phrase: str
    """A part of the string in the source, with VALUE for each inserted value, or of the guide's line."""
    test: str

    def covers(self, advice: Text) -> bool:
        return advice.file.endswith(self.file) and self.phrase in advice.text


@cache
def followed() -> list[Followed]:
    """Return the markers of all tests. The files are parsed, because a run imports only those of its suite."""
    found = []
    for path in sorted((ROOT / "tests").rglob("test_*.py")):
        source = path.read_text(encoding="utf-8")
        if _MARKER not in source:
            continue
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Call) and ast.unparse(node.func) == _MARKER:
                file, phrase = map(ast.literal_eval, node.args)
                found.append(Followed(file, phrase, f"{path.relative_to(ROOT)}:{node.lineno}"))
    return found


def actions_in(advice: Text) -> list[str]:
    """Return the destructive actions that a text advises."""
    if advice.is_help or advice.is_label:
        return []
    return [action for action, pattern in ACTIONS.items() if re.search(pattern, advice.text, re.IGNORECASE)]


def is_followed(advice: Text) -> bool:
    return any(marker.covers(advice) for marker in followed())
