"""Whatever accident meets a random edit, nothing is harmed, and the next update converges."""

import pytest

from tests.search.memory.history import ACCIDENTS, EDITS, History
from tests.search.memory.world import new_world
from tests.search.seeds import cases

pytestmark = pytest.mark.slow


@cases(every_submission=1, release=30)
def test_every_round_converges_without_harm(dice):
    """Each history has every edit and every accident."""
    rounds = zip(dice.sample(EDITS, len(EDITS)), dice.sample(ACCIDENTS, len(ACCIDENTS)), strict=True)
    with new_world() as world:
        history = History(world, dice)
        for edit, accident in rounds:
            history.play_round(edit, accident)
            if history.problems:
                pytest.fail("\n".join([*history.story, *history.problems]), pytrace=False)
