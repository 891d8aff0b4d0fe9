"""``python -m tests.migration.talos.programs``: find talhelper, or build it once, and print its path last."""

import sys

from talos_stacks.engine.tools import ToolError
from tests.migration.talos.programs import find_talhelper
from tests.refused_modules import REASON

try:
    sys.stdout.write(f"{find_talhelper() or f'the tests with talhelper will be skipped: {REASON}'}\n")
except ToolError as error:
    sys.exit(str(error))
