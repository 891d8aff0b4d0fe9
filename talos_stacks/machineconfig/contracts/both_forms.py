"""Templates that give each stack the form of a patch for its own contract, while stacks with several share it."""

import re

from talos_stacks.machinery.releases.versions import Contract

_NOTE = "{# `talos-stacks raise-contract` removes the second form once no stack needs it. #}\n"
_START = re.compile(re.escape(_NOTE) + r"\{% if cluster\.versions\.contract\.minor >= (\d+) %\}\n")
_ELSE, _END = "{% else %}\n", "{% endif %}\n"
_BLOCK_TAG = re.compile(r"\{%[-+]?\s*(if|for|elif|else|endif|endfor)\b")
_DELIMITER = re.compile(r"\{[{%#]")
_ESCAPED = re.compile(r'\{\{ "(\{[{%#])" \}\}')


def condition(contract: Contract) -> str:
    """Return the template line that starts the form for a contract and later ones."""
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
    """Return a template that renders a text."""
    return _DELIMITER.sub(lambda match: f'{{{{ "{match[0]}" }}}}', text)


def as_plain(template: str) -> str | None:
    """Return the text for which ``as_template`` gives this template, or None if it has any logic."""
    text = _ESCAPED.sub(r"\1", template)
    return text if as_template(text) == template else None
