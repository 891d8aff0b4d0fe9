"""The words that YAML reads as booleans. No other module lists them."""


def _spellings(words: str, *, value: bool) -> dict[str, bool]:
    return {spelling: value for word in words.split() for spelling in (word, word.capitalize(), word.upper())}


BOOLEANS = _spellings("true", value=True) | _spellings("false", value=False)
"""The words that are booleans in any place."""
YAML_1_1_BOOLEANS = _spellings("y yes on", value=True) | _spellings("n no off", value=False)
"""The words that Talos reads as booleans only in a boolean field. Kubernetes does so in any place."""


def parse_boolean(text: str) -> bool | None:
    """Return the value that a text gives a boolean field, or None if it is no boolean."""
    return BOOLEANS.get(text, YAML_1_1_BOOLEANS.get(text))
