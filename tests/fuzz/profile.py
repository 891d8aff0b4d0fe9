"""Hypothesis settings: a few fixed examples by default, or as many new ones as the variable FUZZ specifies."""

import os

from hypothesis import HealthCheck, Phase, settings

_FUZZ_EXAMPLES = int(os.environ.get("FUZZ") or 0)
_SLOW = (HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.filter_too_much)


def examples(count: int) -> settings:
    """Return settings that run ``count`` examples in CI, or FUZZ examples under `make fuzz`."""
    if _FUZZ_EXAMPLES:
        return settings(
            max_examples=_FUZZ_EXAMPLES, deadline=None, derandomize=False, suppress_health_check=_SLOW, print_blob=True
        )
    # Do not shrink a failing example, which would take longer than the rest of the run.
    phases = (Phase.explicit, Phase.generate)
    return settings(max_examples=count, deadline=None, phases=phases, suppress_health_check=_SLOW)
