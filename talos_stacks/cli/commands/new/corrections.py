"""Trace the errors of a new stack back to the answers that caused them."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.cli.commands.new.questions import Answers, build_cluster, questions
from talos_stacks.findings import Finding, Path
from talos_stacks.topology.loader import find_invalid_values
from talos_stacks.topology.platforms import PLATFORMS

_MAX_ERRORS = 12


def error_lines(findings: Sequence[Finding]) -> list[str]:
    """Return one line per error. An answer that applies to every node is reported once, under its key."""
    lines = list(dict.fromkeys(str(_under_shared_key(finding)) for finding in findings))
    omitted = len(lines) - _MAX_ERRORS
    return [*lines[:_MAX_ERRORS], *([f"and {omitted} more"] if omitted > 0 else [])]


def value_error(answers: Answers, key: str) -> str:
    """Return why the stack file would reject one answer, whatever the other answers are, or else ""."""
    if answers.get("platform.kind") not in PLATFORMS:
        return ""
    for finding in find_invalid_values(build_cluster(answers)):
        if not finding.also and _key_of(finding.location.path, answers) == key:
            return str(_under_shared_key(finding))
    return ""


def unaffected_keys(answers: Answers, findings: Sequence[Finding]) -> frozenset[str]:
    """Return the questions that need not be repeated. There are none if an error belongs to no answer."""
    keys = frozenset(question.key for question in questions(answers))
    affected = [
        keys & {_key_of(path, answers) for path in (finding.location.path, *finding.also)} for finding in findings
    ]
    return keys.difference(*affected) if all(affected) else frozenset()


def _under_shared_key(finding: Finding) -> Finding:
    match finding.location.path:
        case ("nodes", int(), "cores" | "memory" | "flavor" | "type" | "installDisk" as key):
            return replace(finding, location=replace(finding.location, path=("nodes", key)))
        case _:
            return finding


def _key_of(path: Path, answers: Answers) -> str:
    match path:
        case ("nodes", int(index), "address"):
            return f"{build_cluster(answers)['nodes'][index]['role']}s"
        case ("firewall", "kubernetesApi", *_):  # It is a copy of that answer.
            return "firewall.talosApi"
        case _:
            return ".".join(part for part in path if isinstance(part, str))
