"""Computed schematic IDs must match the Image Factory's."""

import pulumi
import pytest
from talos_stacks.components.images import verify_schematic_id


def test_different_schematic_id_fails_the_update() -> None:
    with pytest.raises(
        pulumi.RunError, match=r"schematic aa: the Image Factory returned the ID bb, .* check `imageFactory`"
    ):
        verify_schematic_id("aa", "bb")
    assert verify_schematic_id("aa", "aa") == "aa"
