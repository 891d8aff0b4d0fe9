"""Word the list of erasures for every format. Reports import this without what finding the erasures needs."""

from collections.abc import Sequence

Descriptions = Sequence[str] | None
"""The description of each erasure of an update, or None if its preview has failed."""


def erasure_title(descriptions: Descriptions, stack: str = "") -> str:
    """Return the sentence that introduces or replaces a list. ``stack`` is needed only among several."""
    update = f"The update of {stack}" if stack else "This update"
    if descriptions is None:
        return f"{update} could not be previewed, so what it erases is unknown."
    if not descriptions:
        return f"{update} erases no existing node, VM or volume."
    return f"{update} erases:"


def describe_erasures(descriptions: Descriptions, stack: str = "") -> list[str]:
    """Return the title and one line for each erasure. A name from the platform cannot move the cursor or end a line."""
    rows = ("".join(character if character.isprintable() else "?" for character in row) for row in descriptions or ())
    return [erasure_title(descriptions, stack), *(f"   {row}" for row in rows)]
