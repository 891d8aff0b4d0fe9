"""Limits of inputs. docs/reference/limits.md states them for users."""

CEL_LENGTH = 10_000
"""Characters of a CEL expression."""
CEL_LOOPS = 4
"""Macros, such as ``all``, inside each other."""
HEALTH_CHECK_STEPS = 200_000
"""Steps to evaluate a health check on one object."""
SELECTOR_DEPTH = 50
"""Levels of a CEL expression in a machine config."""
SELECTOR_STEPS = 10_000
"""Steps to evaluate a selector on one device."""
