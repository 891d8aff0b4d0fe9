"""Check the state backend, the stack in it, and the stack's secrets."""

import json
from collections.abc import Iterator

from talos_stacks.cli.backend import ask, config
from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.findings import plural
from talos_stacks.pulumi_cli.stack import project_name
from talos_stacks.pulumi_cli.stack_errors import called
from talos_stacks.pulumi_cli.tools import PULUMI, installed
from talos_stacks.topology.platforms import PLATFORMS


def backend(subject: Subject) -> Iterator[Seen]:
    """Check that the user is logged in, the stack exists and its secrets can be decrypted."""
    if installed(PULUMI) is None:
        yield Seen("backend", "notice", "not checked, because pulumi is not installed yet")
        return
    result = ask(subject.folder, "whoami", "--json")
    if result.returncode:
        lines = result.stderr.strip().splitlines() or ["no error message"]
        cure = f"run `{called()} login s3://BUCKET`, with the bucket's credentials in the environment"
        yield Seen("backend", "bad", lines[-1].removeprefix("error: "), cure)
        return
    url = str(json.loads(result.stdout)["url"]).partition("?")[0]
    if url.startswith("file:"):
        message = f"{url} is local to this machine, so colleagues and pipelines cannot see the state"
        yield Seen("backend", "notice", message, f"for a production cluster, run `{called()} login s3://BUCKET`")
    else:
        yield Seen("backend", "good", url)
    if subject.stack:
        stack = _check_stack(subject, subject.stack.name)
        yield stack
        yield from _check_secrets(subject, subject.stack, can_be_read=stack.state == "good")


def _check_stack(subject: Subject, name: str) -> Seen:
    result = ask(subject.folder, "stack", "ls", "--json", "--project", project_name(subject.folder))
    if result.returncode:
        message = "the state of at least one stack cannot be read"
        return Seen("stack", "bad", message, f"run `make recover STACK={name}` to list its backups")
    stacks = {entry["name"].rpartition("/")[2]: entry for entry in json.loads(result.stdout)}
    if name not in stacks:
        return Seen("stack", "bad", f"the backend has no stack {name}", f"{called()} stack init {name}")
    count = stacks[name].get("resourceCount")
    return Seen("stack", "good", f"{name}, {plural(count, 'resource') if count else 'not deployed yet'}")


def _check_secrets(subject: Subject, stack: StackFile, *, can_be_read: bool) -> Iterator[Seen]:
    """Check that the platform's secrets are set, and that all secrets can be decrypted."""
    kind = subject.topology.platform.kind if subject.topology else ""
    required = PLATFORMS[kind].secrets if kind else ()
    missing = [name for name in required if stack.lacks(name)]
    for name in missing:
        message = f"{name} is missing, and the platform {kind} needs it"
        yield Seen("secrets", "bad", message, f"{called()} config set --secret {name} --stack {stack.name}")
    if not can_be_read:
        return
    try:
        count = len(config(stack))
    except CliError as error:
        yield Seen("secrets", "bad", str(error))
    else:
        if not missing:
            yield Seen("secrets", "good", f"{count} in the stack file can be decrypted")
