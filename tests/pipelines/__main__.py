"""``python -m tests.pipelines``: install the pipeline linters that are missing. In CI, a failure is an error."""

import os
import sys
from functools import partial

from talos_stacks.engine.tools import ToolError, ensure_tool
from tests.pipelines import ACTIONLINT
from tests.pipelines.npm import gitlab_ci_local, renovate_validator

for install in (partial(ensure_tool, ACTIONLINT), gitlab_ci_local, renovate_validator):
    try:
        install()
    except ToolError as error:
        if os.environ.get("CI"):
            sys.exit(str(error))
        sys.stdout.write(f"some of tests/pipelines will fail or be skipped: {error}\n")
