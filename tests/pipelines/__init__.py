"""Check the pipelines with actionlint, zizmor, gitlab-ci-local and Renovate."""

from pathlib import Path

from talos_stacks.engine.tools import Tool

ACTIONLINT = Tool(
    name="actionlint",
    package="github.com/rhysd/actionlint/cmd/actionlint",
    module="github.com/rhysd/actionlint",
    oldest=(1, 7, 0),
    version_arguments=("-version",),
    folder=Path(__file__).parent / "actionlint",
    build_time="ten seconds",
)
