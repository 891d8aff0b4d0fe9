"""Generate reproducible random patches from the structure tables, including YAML and CEL edge cases."""

import json
import random
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, AnyMap, Field, ListOf, Release, Scalar, Struct, Type
from tests.oracle.library import COMPARED_RELEASES

PATCH_RELEASE, NEWEST = map(release_of, (COMPARED_RELEASES[1], COMPARED_RELEASES[-1]))
WORDS: dict[str, Any] = yaml.safe_load((Path(__file__).parent / "words.yaml").read_text(encoding="utf-8"))
LINES = {name: text.splitlines() for name, text in WORDS.items() if name != "kinds"}
KINDS = {name: text.split("|") for name, text in WORDS["kinds"].items()}
NAMES = ("a", "eth0", "EPHEMERAL", "STATE", "bond0", "u-1", "docker.io")
KEYS = ("a", "b", "net.core.x", "node.kubernetes.io/x", "eth0", "docker.io")
_MAX_DEPTH = 6
_SCHEMA_ONLY_SHARE = 0.3  # the share of documents generated from the schema instead of words.yaml


@dataclass
class Writer:
    """Writes random flow-style values for a release's schema. ``odd`` is the percentage of ill-typed values."""

    rng: random.Random
    odd: int
    release: Release = PATCH_RELEASE

    def chance(self, percent: float) -> bool:
        """Return True with the given probability."""
        return self.rng.random() * 100 < percent

    def one(self, name: str) -> str:
        """Return a random line from a section of words.yaml."""
        lines: list[str] = LINES[name]
        return self.rng.choice(lines)

    def scalar(self, name: str) -> str:
        """Write a scalar of the given type."""
        if self.chance(self.odd):
            return self.one("odd")
        if name == "cel":
            return json.dumps(self.one("cel"), ensure_ascii=False)
        words: list[str] = sample_values(name) or LINES["texts"]
        return self.rng.choice(words if self.odd else words[: max(4, len(words) // 2)])

    def value(self, kind: Type, depth: int) -> str:
        """Write a value of the given type."""
        if self.odd and self.chance(1):
            return self.one("odd")
        if isinstance(kind, Scalar):
            return self.scalar(kind.name)
        if isinstance(kind, AnyMap):
            return self.anything(depth)
        if isinstance(kind, Struct):
            return self.struct(kind, depth)
        count = self.rng.choice((0, 1, 1, 2)) if depth < _MAX_DEPTH else 0
        if isinstance(kind, ListOf):
            return flow("[]", [self.value(kind.item, depth + 1) for _ in range(count)])
        return flow("{}", [f"{self.key()}: {self.value(kind.item, depth + 1)}" for _ in range(count)])

    def key(self) -> str:
        """Write a map key."""
        return self.one("keys") if self.chance(self.odd) else self.rng.choice(KEYS)

    def anything(self, depth: int) -> str:
        """Write a free-form map."""
        parts = [
            f"{self.key()}: {self.one('odd' if self.chance(20) else 'texts')}"
            for _ in range(self.rng.choice((0, 1, 2)))
        ]
        if depth < _MAX_DEPTH and self.chance(40):
            inner = self.anything(depth + 1)
            parts.append(f"{self.key()}: {self.rng.choice((inner, flow('[]', [inner]), '[1, a]'))}")
        return flow("{}", parts)

    def struct(self, kind: Struct, depth: int) -> str:
        """Write a struct with some of its fields."""
        parts = self.fields(kind, 4 if depth < _MAX_DEPTH else 0, depth)
        if self.chance(3):
            parts = ["$patch: delete", *(parts[:1] if self.chance(50) else [])]
        if self.odd and self.chance(2):
            parts.append(f"{self.rng.choice(('unknown', '1', '~', parts[0].partition(':')[0] if parts else 'x'))}: x")
        return flow("{}", parts)

    def fields(self, kind: Struct, limit: int, depth: int) -> list[str]:
        """Write up to ``limit`` fields, each as `key: value`."""
        fields = [field for field in fields_of(kind, self.release) if field.name not in ("apiVersion", "kind")]
        chosen = self.rng.sample(fields, self.rng.randint(0, min(len(fields), limit)))
        return [f"{field.name}: {self.value(field.type, depth + 1)}" for field in chosen]

    def document(self) -> str:
        """Write a v1alpha1 fragment or a typed document."""
        if self.chance(50):
            part = self.rng.choice(("machine", "machine", "cluster"))
            kind = next(field.type for field in fields_of(V1ALPHA1, self.release) if field.name == part)
            return f"{part}: {self.value(kind, 1)}\n"
        return self.typed()

    def typed(self) -> str:
        """Write a typed document."""
        name = self.rng.choice([name for name, struct in DOCUMENTS.items() if struct.since <= self.release])
        version = self.rng.choice(("v1", "v1alpha2", "''", "~")) if self.chance(self.odd / 5) else "v1alpha1"
        lines = [f"apiVersion: {version}", f"kind: {name}"]
        if any(field.name == "name" for field in fields_of(DOCUMENTS[name], self.release)):
            lines.append(f"name: {self.one('odd') if self.chance(self.odd) else self.rng.choice(NAMES)}")
        if self.chance(5):
            lines.append("$patch: delete")
        lines += [line for line in self.fields(DOCUMENTS[name], 5, 0) if not line.startswith("name: ")]
        return "".join(f"{line}\n" for line in lines)

    def patch(self) -> str:
        """Write a strategic merge patch or, occasionally, a JSON patch."""
        if self.chance(10):
            return self.json_patch()
        text = "---\n".join(self.document() for _ in range(self.rng.choice((1, 1, 1, 2))))
        if self.chance(self.odd / 3):
            text = aliased(text, self.rng)
        if self.chance(self.odd / 3):
            text = json.loads(f'"{self.one("heads")}"') + text
        return text

    def json_patch(self) -> str:
        """Write a JSON patch, in JSON or YAML syntax."""
        operations = [self.operation() for _ in range(self.rng.choice((1, 1, 2, 3)))]
        if self.chance(40):
            return "".join(f"- {operation}\n" for operation in operations)
        return flow("[]", operations)

    def operation(self) -> str:
        """Write a JSON patch operation, occasionally an invalid one."""
        name = self.rng.choice(("add", "replace", "remove", "test", "copy", "move", "test", "add"))
        parts = [f'"op": "{name}"', f'"path": "{self.one("json_paths")}"', f'"from": "{self.one("json_paths")}"']
        if self.chance(95):
            parts.append(f'"value": {self.one("json_values")}')
        if self.chance(self.odd):
            parts[self.rng.randrange(len(parts))] = self.rng.choice(
                (
                    '"path": 5',
                    '"path": null',
                    '"path": ["a"]',
                    '"x": 1',
                    '"op": 1',
                    '"op": "Add"',
                    '"from": null',
                    '"path": ""',
                )
            )
        return flow("{}", parts)


def sample_values(kind: str) -> list[str]:
    """Return the sample values for a scalar type. Most of them are valid."""
    words = kind[1:-1].split("|") if kind.startswith("(") else []
    return [*words, words[-1].upper(), "1", "''", "x"] if words else KINDS.get(kind, [])


def fields_of(kind: Struct, release: Release) -> list[Field]:
    """Return the fields that a release supports."""
    return list(kind.at(release).values())


def flow(brackets: str, parts: Sequence[str]) -> str:
    """Write a list or a map in flow style."""
    return f"{brackets[0]}{', '.join(parts)}{brackets[1]}"


def aliased(text: str, rng: random.Random) -> str:
    """Replace one value in a text with an alias of an earlier value."""
    words = text.split(": ")
    if len(words) < 3:
        return text
    first, second = sorted(rng.sample(range(1, len(words)), 2))
    words[first] = f"&a {words[first]}"
    end = next((index for index, char in enumerate(words[second]) if char in ",}]\n"), len(words[second]))
    words[second] = f"*a {words[second][end:]}"
    return ": ".join(words)


def patches(seed: int, number: int) -> tuple[str, ...]:
    """Return one to three patches, determined by the seed and the number."""
    rng = random.Random(f"{seed}/{number}")
    writer = Writer(rng, rng.choice((0, 0, 2, 6, 15)))
    texts = [writer.patch() for _ in range(rng.choice((1, 1, 1, 2, 3)))]
    if len(texts) > 1 and writer.chance(30):
        texts[-1] = texts[0]
    return tuple(texts)


def documents(seed: int, number: int) -> str:
    """Return documents for the newest release, usually from words.yaml, determined by the seed and the number."""
    rng = random.Random(f"{seed}/{number} alone")
    if rng.random() < _SCHEMA_ONLY_SHARE:
        return Writer(rng, 0, NEWEST).typed()
    return expand_documents(rng.choice(LINES["documents"]), rng)


def overlapping_patches(seed: int, number: int) -> tuple[str, str]:
    """Return two patches from one template in words.yaml, so that their documents are merged."""
    rng = random.Random(f"{seed}/{number} merged")
    template = LINES["documents"][number % len(LINES["documents"])]
    return expand_documents(template, rng), expand_documents(template, rng)


def expand_documents(template: str, rng: random.Random) -> str:
    """Write the documents of a template. Each has its kind and its fields, and ` --- ` separates them."""
    texts = []
    for document in _expand_choices(template, rng).split(" --- "):
        kind, _, fields = document.partition(" ")
        head = "version: v1alpha1" if kind == "v1alpha1" else f"apiVersion: v1alpha1, kind: {kind}"
        texts.append(f"{{{head}, {fields}}}\n")
    return "---\n".join(texts)


def _expand_choices(text: str, rng: random.Random) -> str:
    """Expand each `<a|b>` to one alternative, innermost first, and each `%N` to N letters."""
    expanded = re.sub(r"<([^<>]*)>", lambda match: rng.choice(match[1].split("|")), text)
    return (
        _expand_choices(expanded, rng)
        if expanded != text
        else re.sub("%([0-9]+)", lambda match: "a" * int(match[1]), expanded)
    )


def single_item_lists(release: Release) -> Iterator[str]:
    """Yield documents that each have a list of one struct with one scalar field."""
    for kind, struct in (("", V1ALPHA1), *DOCUMENTS.items()):
        if struct.since <= release:
            head = f"apiVersion: v1alpha1, kind: {kind}, " if kind else ""
            name_entry = "name: a, " if any(field.name == "name" for field in fields_of(struct, release)) else ""
            yield from (f"{{{head}{name_entry}{text}}}\n" for text in _lists(struct, release))


def _lists(struct: Struct, release: Release) -> Iterator[str]:
    for field in fields_of(struct, release):
        if isinstance(field.type, Struct):
            yield from (f"{field.name}: {{{text}}}" for text in _lists(field.type, release))
        elif isinstance(field.type, ListOf) and isinstance(field.type.item, Struct):
            for item_field in fields_of(field.type.item, release):
                if isinstance(item_field.type, Scalar):
                    yield (
                        f"{field.name}: [{{{item_field.name}: {next(iter(sample_values(item_field.type.name)), 'x')}}}]"
                    )


def scalar_templates(release: Release = PATCH_RELEASE, limit: int = 8) -> dict[str, list[str]]:
    """Return about ``limit`` templates for each scalar type, in which `@` marks the position of the value."""
    templates: dict[str, list[str]] = {}
    heads = {
        name: f"apiVersion: v1alpha1\nkind: {name}\n" for name, schema in DOCUMENTS.items() if schema.since <= release
    }
    for head, struct in [("", V1ALPHA1), *((text, DOCUMENTS[name]) for name, text in heads.items())]:
        name_entry = "name: a\n" if any(field.name == "name" for field in fields_of(struct, release)) else ""
        for field in fields_of(struct, release):
            for kind, text in _scalar_templates(field.type, release):
                templates.setdefault(kind, []).append(
                    f"{head}{name_entry if field.name != 'name' else ''}{field.name}: {text}\n"
                )
    return {kind: texts[:: max(1, len(texts) // limit)] for kind, texts in templates.items()}


def _scalar_templates(kind: Type, release: Release) -> Iterator[tuple[str, str]]:
    if isinstance(kind, Scalar):
        yield kind.name, "@"
    elif isinstance(kind, Struct):
        for field in fields_of(kind, release):
            yield from ((name, f"{{{field.name}: {text}}}") for name, text in _scalar_templates(field.type, release))
    elif not isinstance(kind, AnyMap):
        brackets = "[{}]" if isinstance(kind, ListOf) else "{{a: {}}}"
        yield from ((name, brackets.format(text)) for name, text in _scalar_templates(kind.item, release))
