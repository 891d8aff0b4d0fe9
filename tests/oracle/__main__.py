"""Build any missing programs that wrap Talos's Go library. Run with `python -m tests.oracle`. CI requires them."""

import os
import sys

from talos_stacks.pulumi_cli.tools import ToolError
from tests.oracle.library import RELEASES, program

for release in RELEASES:
    try:
        sys.stdout.write(f"{program(release)}\n")
    except ToolError as error:
        if os.environ.get("CI"):
            sys.exit(str(error))
        sys.stdout.write(f"tests/oracle will be skipped: {error}\n")
