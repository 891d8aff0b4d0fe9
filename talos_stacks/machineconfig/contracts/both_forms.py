"""Templates that give each stack the form of a patch for its own contract, while stacks with several share it."""

import re

from talos_stacks.versions import Contract

_NOTE = "{# `talos-stacks raise-contract` removes the second form once no stack needs it. #}\n"
_BOTH = re.compile(
    re.escape(_NOTE) + r"\{% if cluster\.versions\.contract\.minor >= (\d+) %\}\n(.*)^\{% else %\}\n.*^\{% endif %\}\n",
    re.DOTALL | re.MULTILINE,
)
_DELIMITER = re.compile(r"\{[{%#]")
_ESCAPED = re.compile(r'\{\{ "(\{[{%#])" \}\}')


def condition(contract: Contract) -> str:
    """Return the template line that starts the form for a contract and later ones."""
    return f"{{% if cluster.versions.contract.minor >= {contract.minor} %}}"


def both_forms(old: str, new: str, contract: Contract) -> str:
    """Return a template that renders the template ``new`` from a contract on, and ``old`` before it."""
    return f"{_NOTE}{condition(contract)}\n{new}{{% else %}}\n{old}{{% endif %}}\n"


def without_unused_form(template: str, oldest: Contract) -> str:
    """Reduce the result of ``both_forms`` to its new form if even ``oldest`` renders that. Other text is kept."""
    match = _BOTH.fullmatch(template)
    return match[2] if match and oldest.minor >= int(match[1]) else template


def as_template(text: str) -> str:
    """Return a template that renders a text."""
    return _DELIMITER.sub(lambda match: f'{{{{ "{match[0]}" }}}}', text)


def as_plain(template: str) -> str | None:
    """Return the text for which ``as_template`` gives this template, or None if it has any logic."""
    text = _ESCAPED.sub(r"\1", template)
    return text if as_template(text) == template else None
