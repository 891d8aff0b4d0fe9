"""Whether the tests run in CI. The tests themselves see the environment of a workstation."""

import os

IS_CI = bool(os.environ.get("CI"))
"""Read before ``conftest.py`` removes the variable."""
