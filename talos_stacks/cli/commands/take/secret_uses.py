"""Judge a pull request by the secrets that its patches read.

Stack keys and templates can compute a secret's name, so each stack is rendered. That happens in the checkout itself,
because a template could tell a copy from the project that the preview renders.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from talos_stacks.findings import Finding, Location, show
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.migration.restricted_secrets import program_credentials, restricted_uses
from talos_stacks.topology import TopologyError, load, stackfile
from talos_stacks.topology.stackfile.reading import read_clusters
from talos_stacks.topology.stackfile.review import REVIEW_HINT

_SECRET_FUNCTION = re.compile(rb"\bsecret\b")
"""Matches every template that may call ``secret()``, also under another name."""

Plans = Mapping[str, list[Plan]]
"""The rendered clusters of each stack. The list is empty if the stack file has no valid cluster."""


def render_stacks(project: Path) -> Plans:
    """Render the checkout's stacks as they are now. A stack that has only a foundation is left out."""
    plans: dict[str, list[Plan]] = {}
    for name in stackfile.names(project):
        try:
            clusters = [cluster.values for cluster in read_clusters(name, project)]
            if clusters or "foundation" not in stackfile.read(name, project).config:
                topologies = [load(cluster, stack=name) for cluster in clusters]
                plans[name] = [unchecked_plan(topology, project / "patches")[0] for topology in topologies]
        except (stackfile.StackFileError, TopologyError):
            plans[name] = []
    return plans


def check_secret_uses(target: Plans, request: Plans, changes: Mapping[str, bytes]) -> list[Finding]:
    """Report the restricted uses of secrets that the request adds. ``changes`` has its new and changed files."""
    findings: list[Finding] = []
    for name, plans in request.items():
        for plan in plans:
            findings += _new_uses(target.get(name, ()), plan)
        if not plans:
            findings += _unchecked_templates(name, changes)
    return list(dict.fromkeys(findings))


def _new_uses(target: Sequence[Plan], plan: Plan) -> Iterator[Finding]:
    # The request may remove the node whose BMC has a secret, so the credentials of the target count too.
    credentials = program_credentials(plan.topology).union(*(program_credentials(old.topology) for old in target))
    trusted = {use for old in target for use in restricted_uses(old, credentials)}
    for use in restricted_uses(plan, credentials):
        if use in trusted:
            continue
        if use.secret in credentials:
            message = f"a pull request cannot read {use.secret}, a credential that only talos-stacks needs"
            yield Finding(use.location, message, "create a credential for the cluster, and store it under another name")
        elif use.secret:
            message = f"the secret {use.secret} is not in a field for secrets, which needs review before a preview"
            yield Finding(use.location, message, REVIEW_HINT)
        else:
            yield Finding(use.location, "may copy a secret, which needs review before a preview", REVIEW_HINT)


def _unchecked_templates(stack: str, changes: Mapping[str, bytes]) -> Iterator[Finding]:
    """A program may define the cluster in code, and then renders the templates that could not be rendered here."""
    for name, content in changes.items():
        if name.endswith(".j2") and _SECRET_FUNCTION.search(content):
            message = f"may read a secret, and needs review before a preview because {stack} has no valid cluster"
            hint = "fix what `talos-stacks check` reports; if a program defines the cluster, merge this separately"
            yield Finding(Location(show(name)), message, hint)
