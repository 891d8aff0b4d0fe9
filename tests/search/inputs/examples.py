"""Run a check on examples that the dice of a case decide."""

from hypothesis import HealthCheck, Phase, given, seed, settings

from tests.search.seeds import SEED

_SLOW = (HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.filter_too_much)
_PHASES = (Phase.generate, Phase.shrink) if SEED else (Phase.generate,)
"""Shrinking a failing example would take longer than the rest of a submission's tests."""


def check_examples(check, dice, count, *strategies):
    options = settings(max_examples=count, phases=_PHASES, suppress_health_check=_SLOW)
    seed(dice.getrandbits(64))(options(given(*strategies)(check)))()
