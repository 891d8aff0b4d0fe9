"""Rewrite the text of one patch for a newer contract, with the comments and the layout that its fields had."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, override

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path, format_path, join_names
from talos_stacks.machineconfig.contracts.conversion import Move, Put, convert, is_unique_selector, put_into
from talos_stacks.machineconfig.contracts.defaults import part_of
from talos_stacks.machineconfig.link_settings import INTERFACES
from talos_stacks.machineconfig.model import PATCH
from talos_stacks.machineconfig.paths import all_at, leaves, value_at
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.render import has_content
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.base import base_documents
from talos_stacks.machinery.checks.cross_document import CONTROL_PLANE_KINDS, conflicting_fields
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.moved_fields import MOVED_FIELDS, MOVED_FLAGS
from talos_stacks.machinery.releases.talos_features import uses_documents, uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.editing import comments_of, dump_commented, excerpt_of, remove_value
from talos_stacks.machinery.yaml.emit import Verbatim
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode, ScalarNode, scalar_value
from talos_stacks.machinery.yaml.spans import Comments, line_end, read_spans

_MANUAL = {row.path: row for row in MOVED_FIELDS if row.manual}
WIPE = ("machine", "install", "wipe")
_ALIAS = "a selector with busPath or permanentAddr: a LinkAliasConfig names only one link"
_NOTE = "{# `talos-stacks raise-contract` removes the second form once no stack needs it. #}\n"
_START = re.compile(re.escape(_NOTE) + r"\{% if cluster\.versions\.contract\.minor >= (\d+) %\}\n")
_ELSE, _END = "{% else %}\n", "{% endif %}\n"
_BLOCK_TAG = re.compile(r"\{%[-+]?\s*(if|for|elif|else|endif|endfor)\b")
_DELIMITER = re.compile(r"\{[{%#]")
_ESCAPED = re.compile(r'\{\{ "(\{[{%#])" \}\}')
_TOP = ("apiVersion",)
_SEPARATOR = re.compile(r"^(---[ \t]*(?:#.*)?\n)", re.MULTILINE)
_EXPRESSION = re.compile(r'\{\{(?:"(?:\\.|[^"\\\n])*"|[^"\n])*?\}\}')
_CONDITIONAL = re.compile(r"(\{% if [^\n]* %\}\n)(.*)(\{% endif %\}\n)", re.DOTALL)
_JINJA_COMMENT = re.compile(r"^( *)\{#-? *(.*?) *-?#\}$", re.MULTILINE)
_STRATEGIC = "a strategic merge patch, which deletes a list entry with `$patch: delete`"


@dataclass(frozen=True)
class ManualStep:
    """A field that stays as it is, and what replaces it."""

    path: Path
    replacement: str
    is_required: bool = True
    """Whether the contract rejects the field. Otherwise it is only deprecated."""

    @override
    def __str__(self) -> str:
        """Return the field and its replacement, without any value."""
        return f"{format_path(self.path)} is replaced by {self.replacement}"


def is_rejected(path: Path, contract: Contract) -> bool:
    return bool(_replacing_kinds(path, contract))


def _replacing_kinds(path: Path, contract: Contract) -> list[str]:
    kinds = [kind for field, kind in _rejected_fields(contract) if is_within(path, field)]
    return list(dict.fromkeys(kinds))


@cache
def _rejected_fields(contract: Contract) -> tuple[tuple[Path, str], ...]:
    documents = base_documents("controlplane", "any", "https://any", "", placeholder_bundle(), contract)
    fields = [(field, document.kind) for document in documents for field in conflicting_fields(document.kind)]
    fields += [(row.path, row.kind) for row in MOVED_FIELDS if row.rule and row.kind and row.since(contract)]
    return tuple(fields)


def manual_steps(
    values: Mapping[str, Any], moves: list[Move], contract: Contract, *, has_proxy: bool = True
) -> list[ManualStep]:
    """Return the fields of a patch that ``moves`` leave or that they would not keep in effect."""
    if not uses_documents(contract):
        return []
    steps = [*_lossy_fields(values, has_proxy=has_proxy)]
    for path, value in leaves(values):
        is_moved = any(is_within(path, move.source) for move in moves)
        if is_moved or PATCH in path or value in (None, {}, []):
            continue
        kinds = _replacing_kinds(path, contract)
        known = next((row for row in _MANUAL.values() if is_within(path, row.path) and row.since(contract)), None)
        if known:
            steps.append(ManualStep(known.path, known.manual, is_required=bool(kinds)))
        elif kinds:
            steps.append(ManualStep(path[:3], f"a key in a {join_names(kinds, conjunction='or')}"))
    return list(dict.fromkeys(steps))


def _lossy_fields(values: Mapping[str, Any], *, has_proxy: bool) -> Iterator[ManualStep]:
    """Yield the fields that would lose their effect in a conversion."""
    yield from _moved_flags(values, "apiServer")
    if has_proxy:
        yield from _moved_flags(values, "proxy")
    if get(values, *WIPE) is True:  # a patch that sets it also resets the selector
        yield ManualStep(WIPE, _MANUAL[WIPE].manual)
    link_selectors = all_at(values, *INTERFACES, "*", "deviceSelector")
    bond_selectors = all_at(values, *INTERFACES, "*", "bond", "deviceSelectors", "*")
    for path, selector in (*link_selectors, *bond_selectors):
        if not is_unique_selector(selector):
            yield ManualStep(path, _ALIAS)


def _moved_flags(values: Mapping[str, Any], component: str) -> Iterator[ManualStep]:
    """Yield the ``extraArgs`` of a component that something else replaces."""
    for path, _ in all_at(values, "cluster", component, "extraArgs", "*"):
        flag = str(path[-1])
        replacements = [text for prefix, text in MOVED_FLAGS[component].items() if flag.startswith(prefix)]
        if replacements and flag != PATCH:
            yield ManualStep(path, replacements[0])


def condition(contract: Contract) -> str:
    return f"{{% if cluster.versions.contract.minor >= {contract.minor} %}}"


def both_forms(old: str, new: str, contract: Contract) -> str:
    """Return a template that renders the template ``new`` from a contract on, and ``old`` before it."""
    return f"{_NOTE}{condition(contract)}\n{new}{_ELSE}{old}{_END}"


def without_unused_form(template: str, oldest: Contract) -> str:
    """Remove the forms that ``both_forms`` wrote and that not even ``oldest`` renders. Other text is kept."""
    if not (forms := _split(template)):
        return template
    contract, new, old = forms
    return new if oldest >= contract else both_forms(without_unused_form(old, oldest), new, contract)


def form_for(template: str, contract: Contract) -> str:
    """Return the form that a result of ``both_forms`` renders for a contract, or any other template unchanged."""
    if not (forms := _split(template)):
        return template
    first, new, old = forms
    return new if contract >= first else form_for(old, contract)


def _split(template: str) -> tuple[Contract, str, str] | None:
    """Return the contract, the new form and the old form, unless the user has changed the outer ``if``."""
    if not (start := _START.match(template)) or not template.endswith(_END):
        return None
    body, depth, own_tags = template[start.end() : -len(_END)], 0, []
    for tag in _BLOCK_TAG.finditer(body):
        if tag[1] in ("if", "for"):
            depth += 1
        elif not depth:
            own_tags.append(tag.start())
        elif tag[1].startswith("end"):
            depth -= 1
    if len(own_tags) != 1 or not body.startswith(_ELSE, own_tags[0]):
        return None
    return Contract(1, int(start[1])), body[: own_tags[0]], body[own_tags[0] + len(_ELSE) :]


def as_template(text: str) -> str:
    return _DELIMITER.sub(lambda match: f'{{{{ "{match[0]}" }}}}', text)


def as_plain(template: str) -> str | None:
    """Return the text for which ``as_template`` gives this template, or None if it has any logic."""
    text = _ESCAPED.sub(r"\1", template)
    return text if as_template(text) == template else None


@dataclass
class _Document:
    values: dict[str, Any]
    comments: dict[Path, Comments] = field(default_factory=dict)
    excerpts: set[Path] = field(default_factory=set)
    """The keys whose value is copied as text, with the comments in it."""

    def annotate(self, path: Path, *above: str, beside: str = "") -> None:
        old = self.comments.get(path, Comments())
        self.comments[path] = Comments((*old.above, *above), old.beside or beside)


def _write_documents(text: str, values: Mapping[str, Any], moves: list[Move]) -> list[tuple[str, str]]:
    documents: dict[str, _Document] = {}
    puts = [(move.source, put) for move in moves for put in move.puts]
    for _, put in puts:
        head = {"apiVersion": V1ALPHA1_KIND, "kind": put.kind, **({"name": put.name} if put.name else {})}
        put_into(documents.setdefault(put.title, _Document(head)).values, put.key, put.value)
    for source, put in puts:
        document = documents[put.title]
        is_copy = put.below is not None and get(document.values, *put.key) == put.value
        if is_copy and (excerpt := excerpt_of(text, (*source, *(put.below or ())))):
            value_at(document.values, put.key[:-1])[put.key[-1]] = excerpt
            document.excerpts.add(put.key)
    for path, comments in comments_of(text).items():
        below = ((*path, *rest) for rest, _ in leaves(_value_or_none(values, path)))
        if all(any(is_within(leaf, move.source) for move in moves) for leaf in below):
            _move_comments(path, comments, puts, documents)
    return [(item.values["kind"], dump_commented(item.values, item.comments)) for item in documents.values()]


def _move_comments(path: Path, own: Comments, puts: list[tuple[Path, Put]], documents: Mapping[str, _Document]) -> None:
    """Attach the comments of a removed entry to its copy, or else to the nearest thing that replaces it."""
    for source, put in puts:
        if put.below is not None and is_within(path, origin := (*source, *put.below)):
            document, inner = documents[put.title], path[len(origin) :]
            if put.key not in document.excerpts:
                document.annotate((*put.key, *inner), *own.above, beside=own.beside)
            elif not inner:
                document.annotate(put.key, *own.above)
            return
    related = [(source, put) for source, put in puts if is_within(path, source) or is_within(source, path)]
    named = [put for source, put in related if is_within(path, source) and put.key and put.key[-1] in path[-2:]]
    if nearest := next(iter((*named, *(put for _, put in related))), None):
        documents[nearest.title].annotate(nearest.key if named else _TOP, *own.above, *filter(None, [own.beside]))


def _value_or_none(values: Mapping[str, Any], path: Path) -> Any:
    try:
        return value_at(values, path)
    except LookupError:
        return None


@dataclass(frozen=True)
class RewriteOptions:
    """The target of a rewrite, and what is known about the nodes that get the patch."""

    contract: Contract
    reaches_workers: bool = False
    """Whether documents for control planes need a condition. Workers ignore the fields, but reject the documents."""
    link_kinds: Mapping[str, str] = frozendict()
    """The document kind of each link that is not a plain one. A patch that only adds to a bond does not show it."""
    keeps_deprecated: bool = False
    """Whether fields stay that the contract still accepts."""
    kept_parts: Collection[str] = ()
    """The parts of the config that stay in v1alpha1 fields."""
    has_proxy: bool = True
    """Whether kube-proxy runs. If not, it does not matter that it would ignore its flags."""
    old_contract: Contract | None = None
    """The contract that the patch is valid for. A field that it has moved already stays as the author left it."""

    def is_exempt(self, path: Path) -> bool:
        """Return whether a field needs neither a conversion nor a manual step."""
        if part_of(path) in self.kept_parts:
            return True
        old = self.old_contract
        if old is None or not uses_documents(old):
            return False
        return not any(is_within(path, row.path) for row in MOVED_FIELDS if not row.since(old))

    def stays(self, path: Path) -> bool:
        return self.is_exempt(path) or (self.keeps_deprecated and not is_rejected(path, self.contract))


@dataclass
class Rewrite:
    template: str = ""
    """The new text, escaped as a template. It is empty if nothing is left."""
    is_changed: bool = False
    is_required: bool = False
    """Whether the contract rejects a field that the new text replaces."""
    manual: list[tuple[int, ManualStep]] = field(default_factory=list)
    """What is left to the author, each with its line in the old text."""


def rewrite_patch(text: str, options: RewriteOptions) -> Rewrite:
    """Replace the fields of a patch with documents. Everything else keeps its text. Raises ConfigError."""
    result, line = Rewrite(), 0
    parts = ["", *_SEPARATOR.split(text)]
    for separator, chunk in zip(parts[::2], parts[1::2], strict=True):
        line += bool(separator)
        result.template += separator + _rewrite_document(chunk, line, options, result)
        line += chunk.count("\n")
    return result if has_content(result.template) else replace(result, template="")


def suggest_template(template: str, options: RewriteOptions) -> str | None:
    """Return a template's new form with its expressions kept, or None if that depends on their values."""
    if outer := _CONDITIONAL.fullmatch(template):
        body = suggest_template(outer[2], options)
        return body and f"{outer[1]}{body}{outer[3]}"
    expressions = {expression: f"expression{n}x" for n, expression in enumerate(_EXPRESSION.findall(template))}
    masked = _EXPRESSION.sub(lambda match: expressions[match[0]], _JINJA_COMMENT.sub(r"\1# \2", template))
    try:
        rewrite = rewrite_patch(masked, options) if as_template(masked) == masked else Rewrite()
    except ConfigError:
        return None
    text = rewrite.template
    for expression, mask in expressions.items():
        if text.count(mask) < masked.count(mask):
            return None
        text = text.replace(mask, expression)
    return text if rewrite.is_changed and not any(step.is_required for _, step in rewrite.manual) else None


def _rewrite_document(text: str, first_line: int, options: RewriteOptions, result: Rewrite) -> str:
    """Return the template for one document, and note in ``result`` what changes."""
    root = next(iter(parse_entries(text)), None)
    if root is None or root.get("kind"):
        return as_template(text)
    if root.items:
        return _rewrite_json_patch(text, root, options, result)
    values = _values_of(root)
    moves = [_with_link_kinds(move, options) for move in convert(values, options.contract)]
    lines = {entry.path: first_line + entry.line for entry in root.walk()}
    steps = manual_steps(values, moves, options.contract, has_proxy=options.has_proxy)
    result.manual += [(lines[step.path], step) for step in steps if not options.is_exempt(step.path)]
    if not (moves := [move for move in moves if not options.stays(move.source)]):
        return as_template(text)
    result.is_changed = True
    result.is_required |= any(is_rejected(move.source, options.contract) for move in moves)
    (span,) = read_spans(text)
    if any(part.has_anchor for part in span.walk()):  # an alias cannot refer to another document
        text = dump_commented(values, comments_of(text)) + text[line_end(text, span.end) :]
    rest = text
    for move in reversed(moves):
        rest = remove_value(rest, move.source)
    return _with_comments(text, _join(rest, _write_documents(text, values, moves), options))


def _join(rest: str, documents: list[tuple[str, str]], options: RewriteOptions) -> str:
    """Put the new documents after what is left of the old one. Those for control planes come last."""
    guarded = [text for kind, text in documents if options.reaches_workers and kind in CONTROL_PLANE_KINDS]
    has_rest = has_content(rest)
    parts = [*([rest.rstrip("\n") + "\n"] * has_rest), *(text for _, text in documents if text not in guarded)]
    template = as_template("---\n".join(parts))
    if guarded:
        body = as_template("---\n" * bool(parts) + "---\n".join(guarded))
        template += f"{{% if node.is_controlplane %}}\n{body}{{% endif %}}\n"
    return template + as_template("" if has_rest or not rest.strip() else rest.lstrip("\n"))


def _with_comments(old: str, template: str) -> str:
    """Add the comments of ``old`` that found no place, such as those of a field that is no longer needed."""
    comments = (line for own in comments_of(old).values() for line in (*own.above, own.beside) if line)
    return "".join(f"{line}\n" for line in map(as_template, comments) if line not in template) + template


def _with_link_kinds(move: Move, options: RewriteOptions) -> Move:
    puts = (
        replace(put, kind=options.link_kinds.get(put.name, put.kind)) if put.kind == "LinkConfig" else put
        for put in move.puts
    )
    return Move(move.source, tuple(puts))


def _rewrite_json_patch(text: str, root: Entry, options: RewriteOptions, result: Rewrite) -> str:
    """Turn a JSON patch, which Talos cannot apply to several documents, into a strategic merge patch."""
    if not uses_hostname_document(options.contract):
        return as_template(text)
    values: dict[str, Any] = {}
    comments: dict[Path, Comments] = {}
    for item in root.items:
        operation = _values_of(item)
        path = tuple(key.replace("~1", "/").replace("~0", "~") for key in str(get(operation, "path")).split("/")[1:])
        action, value = get(operation, "op"), get(operation, "value")
        if path[-1:] == ("-",):
            path, value = path[:-1], [value]
        if action not in ("add", "replace", "remove") or not path or any(key.isdecimal() for key in path):
            result.manual.append((item.line, ManualStep(path, _STRATEGIC)))
            continue
        put_into(values, path, {PATCH: "delete"} if action == "remove" else value)
        if own := comments_of(text).get(item.path):
            comments[path] = own
    result.is_changed = result.is_required = True
    return _with_comments(text, _rewrite_document(dump_commented(values, comments), 0, options, result))


def _values_of(entry: Entry) -> Any:
    """Convert an entry to plain values. A number keeps its spelling, because its field may be a string."""
    if isinstance(entry.node, ScalarNode):
        value = scalar_value(entry.node)
        return value if value is None or type(value) in (str, bool) else Verbatim(entry.text)
    if isinstance(entry.node, MappingNode):
        return {child.path[-1]: _values_of(child) for child in entry.keys}
    return [_values_of(item) for item in entry.items]
