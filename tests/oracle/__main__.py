"""Build any missing programs that wrap Talos's Go library. Run with `python -m tests.oracle`."""

import sys

from talos_stacks.engine.tools import ToolError
from tests.oracle.library import RELEASES, program, skip_reason

for release in RELEASES:
    try:
        reason = skip_reason(release)
    except ToolError as error:
        sys.exit(str(error))
    sys.stdout.write(f"the tests against {release} will be skipped: {reason}\n" if reason else f"{program(release)}\n")
