"""``python -m tests.pipelines``: get what reads the pipelines, where it is missing. CI must have it."""

import os
import sys
from functools import partial

from talos_stacks.pulumi_cli.tools import ToolError, binary
from tests.pipelines import ACTIONLINT
from tests.pipelines.npm import gitlab_ci_local, renovate_validator

for get in (partial(binary, ACTIONLINT), gitlab_ci_local, renovate_validator):
    try:
        get()
    except ToolError as error:
        if os.environ.get("CI"):
            sys.exit(str(error))
        sys.stdout.write(f"some of tests/pipelines will fail or be skipped: {error}\n")
