"""Computed schematic IDs must match the Image Factory's."""

import pulumi
import pytest

from components.images import confirmed


def test_different_schematic_id_fails_the_update() -> None:
    with pytest.raises(
        pulumi.RunError, match=r"schematic aa: the Image Factory returned the ID bb, .* check `imageFactory`"
    ):
        confirmed("aa", "bb")
    assert confirmed("aa", "aa") == "aa"
