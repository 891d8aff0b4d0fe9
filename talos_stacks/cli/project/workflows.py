"""Check the project's own copies of the GitHub workflows, which `talos-stacks update` cannot always renew."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from talos_stacks.findings import Finding, Location

_UNCHECKED_APPLY = re.compile(r"^[^#]*\bpipelines/run +apply\b")


def unguarded_workflows(folder: Path) -> Iterator[Finding]:
    """Report each workflow that applies plans without checking their approval, as those before 0.5.0 do."""
    for path in sorted(folder.glob(".github/workflows/*.y*ml")):
        with suppress(OSError):
            for number, line in enumerate(path.read_text("utf-8", "replace").splitlines(), 1):
                if _UNCHECKED_APPLY.match(line):
                    yield Finding(
                        message="applies every merge without approval, unless its environment has required reviewers,"
                        " which a private repository has only with GitHub Enterprise",
                        hint="run `talos-stacks update`, and copy pipelines/github/apply.yml over this file again"
                        " (docs/how-to/ci.md#approve-a-plan-on-github)",
                        location=Location(path.relative_to(folder).as_posix(), number),
                    )
