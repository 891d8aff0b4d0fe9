"""Where the state is kept, and what opens its secrets."""

import json
from collections.abc import Iterator

from talos_stacks.cli.backend import ask, config
from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.stack_errors import called
from talos_stacks.pulumi_cli.tools import PULUMI, installed
from talos_stacks.topology.platforms import PLATFORMS


def backend(subject: Subject) -> Iterator[Seen]:
    """The backend, the stack in it, and its secrets."""
    if installed(PULUMI) is None:
        yield Seen("backend", "notice", "nobody can be asked before there is an engine")
        return
    ended = ask(subject.folder, "whoami", "--json")
    if ended.returncode:
        said = ended.stderr.strip().splitlines() or ["it did not say why"]
        cure = f"`{called()} login s3://BUCKET`, with the credentials of the bucket in the environment"
        yield Seen("backend", "bad", said[-1].removeprefix("error: "), cure)
        return
    url = str(json.loads(ended.stdout)["url"]).partition("?")[0]
    if url.startswith("file:"):
        says = f"{url} is on this machine alone: no colleague and no pipeline sees the state"
        yield Seen("backend", "notice", says, f"for a cluster that matters: `{called()} login s3://BUCKET`")
    else:
        yield Seen("backend", "good", url)
    if subject.stack:
        stack = _stack(subject, subject.stack.name)
        yield stack
        yield from _secrets(subject, subject.stack, can_be_read=stack.state == "good")


def _stack(subject: Subject, name: str) -> Seen:
    ended = ask(subject.folder, "stack", "ls", "--json", "--project", PROJECT)
    if ended.returncode:
        says = "the state of some stack cannot be read"
        return Seen("stack", "bad", says, f"make recover STACK={name}, which finds its copies")
    found = {each["name"].rpartition("/")[2]: each for each in json.loads(ended.stdout)}
    if name not in found:
        return Seen("stack", "bad", f"the backend has no stack {name}", f"{called()} stack init {name}")
    count = found[name].get("resourceCount")
    return Seen("stack", "good", f"{name}, {f'with {count} resources' if count else 'not brought up yet'}")


def _secrets(subject: Subject, stack: StackFile, *, can_be_read: bool) -> Iterator[Seen]:
    """Yield whether those that the platform needs are there, and all can be read."""
    kind = subject.topology.platform.kind if subject.topology else ""
    wanted = PLATFORMS[kind].secrets if kind else ()
    missing = [name for name in wanted if stack.lacks(name)]
    for name in missing:
        says = f"{name} is missing, and the platform {kind} needs it"
        yield Seen("secrets", "bad", says, f"{called()} config set --secret {name} --stack {stack.name}")
    if not can_be_read:
        return
    try:
        count = len(config(stack))
    except CliError as error:
        yield Seen("secrets", "bad", str(error))
    else:
        if not missing:
            yield Seen("secrets", "good", f"{count} in the stack file can be read")
