"""Compare the facts of two tags, and write one line for each subject that differs."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from posixpath import dirname

_MOST_NAMES = 4
"""How many declarations a line names. Beyond that, the reader needs the diff anyway."""
_MOST_COMMITS = 2
"""With more commits to a file, their subjects no longer explain one change."""


@dataclass(frozen=True)
class Fact:
    """One thing that a tag says about a subject, such as the type of a field of a document."""

    subject: str
    name: str
    value: str
    ours: Sequence[str]
    """Our files to look at if it changes. Without any, the change is left out."""
    source: str = ""
    """The Go file in Talos, if the name is unique in its package. A move within the package is then no change."""


class Code(Fact):
    """A fact whose value is too long to print, such as the body of a function."""


def compare(old: Iterable[Fact], new: Iterable[Fact], commits: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the lines for the differences. ``commits`` has the subjects of the commits to each file."""
    before, after = _by_subject(old), _by_subject(new)
    kept = _declared_in(before) & _declared_in(after)
    for subject in sorted(before.keys() | after.keys()):
        was, now = before.get(subject, {}), after.get(subject, {})
        names = [name for name in was | now if _differs(was.get(name), now.get(name), kept)]
        concerned = [fact for name in names for fact in (was.get(name), now.get(name)) if fact and fact.ours]
        facts = list({fact.name: now.get(fact.name, fact) for fact in concerned}.values())
        ours = [path for fact in concerned for path in fact.ours]
        if not facts:
            continue
        if was and now:
            yield format_line(f"~ {subject}: {_describe(facts, was, now)}", ours)
            yield from _explain(facts, commits)
        else:
            details = f": {_describe(facts, was, now)}" if len(facts) <= _MOST_NAMES else ""
            yield format_line(f"{'+' if now else '-'} {subject}{details}", ours)


def format_line(text: str, ours: Iterable[str]) -> str:
    """Return a line of the report, which ends with our files."""
    return f"{text}  => {', '.join(dict.fromkeys(ours))}"


def _by_subject(facts: Iterable[Fact]) -> dict[str, dict[str, Fact]]:
    subjects: dict[str, dict[str, Fact]] = {}
    for fact in facts:
        subjects.setdefault(fact.subject, {})[fact.name] = fact
    return subjects


def _declared_in(subjects: Mapping[str, Mapping[str, Fact]]) -> set[tuple[str, str, str]]:
    return {_in_package(fact) for facts in subjects.values() for fact in facts.values() if fact.source}


def _in_package(fact: Fact) -> tuple[str, str, str]:
    return dirname(fact.source), fact.name, fact.value


def _differs(old: Fact | None, new: Fact | None, kept: set[tuple[str, str, str]]) -> bool:
    if old and new:
        return old.value != new.value
    return not any(_in_package(fact) in kept for fact in (old, new) if fact)


def _describe(facts: Sequence[Fact], was: Mapping[str, Fact], now: Mapping[str, Fact]) -> str:
    values: list[str] = []
    code: list[str] = []
    for fact in facts:
        parts = code if isinstance(fact, Code) else values
        has_value = bool(fact.value) and not isinstance(fact, Code)
        if fact.name not in now:
            parts.append(f"-{fact.name}")
        elif fact.name not in was:
            parts.append(f"+{fact.name} ({fact.value})" if has_value else f"+{fact.name}")
        else:
            parts.append(f"{fact.name} ({was[fact.name].value} -> {fact.value})" if has_value else fact.name)
    if len(code) > _MOST_NAMES + 1:
        code[_MOST_NAMES:] = [f"{len(code) - _MOST_NAMES} more"]
    return ", ".join([*values, *code])


def _explain(facts: Sequence[Fact], commits: Mapping[str, Sequence[str]]) -> Iterator[str]:
    subjects = dict.fromkeys(
        subject for fact in facts if isinstance(fact, Code) for subject in commits.get(fact.source, ())
    )
    if 0 < len(subjects) <= _MOST_COMMITS:
        yield f"      {'; '.join(subjects)}"
