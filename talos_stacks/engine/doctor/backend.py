"""Check the state backend, the stack in it, and the stack's secrets."""

import json
from collections.abc import Iterator

from talos_stacks.core.console.hints import address_command
from talos_stacks.core.environment import qualify
from talos_stacks.core.errors import CliError
from talos_stacks.engine.backend import explain_other_organization, pulumi_executable, run_in_project, secret_config
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.stack import PulumiStack, project_name
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding, Severity, plural
from talos_stacks.project import is_simulated
from talos_stacks.topology.platforms import platform_secrets


def check_backend(subject: CheckTarget) -> Iterator[Finding]:
    if find_tool(PULUMI) is None:
        yield notice("backend", "not checked, because pulumi is not installed yet")
        return
    result = run_in_project(subject.folder, "whoami", "--json")
    if result.returncode:
        lines = result.stderr.strip().splitlines() or ["no error message"]
        hint = "run `talos-stacks pulumi login s3://BUCKET`, with the bucket's credentials in the environment"
        yield failure("backend", lines[-1].removeprefix("error: "), hint)
        return
    url = str(json.loads(result.stdout)["url"]).partition("?")[0]
    if is_simulated():
        yield passed("backend", f"the lab has its own state in {url}")
    elif url.startswith("file:"):
        message = f"{url} is local to this machine, so colleagues and pipelines cannot see the state"
        yield notice("backend", message, "for a production cluster, run `talos-stacks pulumi login s3://BUCKET`")
    else:
        yield passed("backend", url)
    if subject.stack:
        stack = _check_stack(subject, subject.stack.name)
        yield stack
        yield from _check_secrets(subject, subject.stack, can_be_read=stack.severity is Severity.PASSED)


def _check_stack(subject: CheckTarget, name: str) -> Finding:
    if elsewhere := explain_other_organization(PulumiStack(pulumi_executable(), name, subject.folder)):
        problem, _, hint = elsewhere.partition("; ")
        return failure("stack", problem, hint)
    result = run_in_project(subject.folder, "stack", "ls", "--json", "--project", project_name(subject.folder))
    if result.returncode:
        message = "the state of at least one stack cannot be read"
        return failure("stack", message, f"run `talos-stacks recover --stack {name}` to list its backups")
    stacks = {entry["name"]: entry for entry in json.loads(result.stdout)}
    entry = stacks.get(qualify(name)) or stacks.get(name)  # Pulumi omits the default organization
    if entry is None:
        command = address_command(f"talos-stacks pulumi stack init {name}")
        hint = f"log in to its backend, or only if the cluster is new: {command}"
        return failure("stack", f"the backend has no stack {name}", hint)
    count = entry.get("resourceCount")
    return passed("stack", f"{name}, {plural(count, 'resource') if count else 'not deployed yet'}")


def _check_secrets(subject: CheckTarget, stack: StackFile, *, can_be_read: bool) -> Iterator[Finding]:
    kind = subject.topology.platform.kind if subject.topology else ""
    required = platform_secrets(subject.topology) if subject.topology else ()
    missing = [name for name in required if stack.is_missing(name)]
    for name in missing:
        message = f"{name} is missing, and the platform {kind} needs it"
        command = address_command(f"talos-stacks pulumi config set --secret {name} --stack {stack.name}")
        yield failure("secrets", message, command)
    if not can_be_read:
        return
    try:
        count = len(secret_config(stack))
    except CliError as error:
        yield failure("secrets", str(error))
    else:
        if not missing:
            yield passed("secrets", f"{count} in the stack file can be decrypted")
