"""Every command in a message parses, and addresses the stack and the lab that the message is about."""

import re
import shlex
from collections.abc import Iterator

import click
import pytest

from talos_stacks.cli.decorators import SINGLE_STACK
from talos_stacks.core.console.hints import STACK_COMMANDS, address_hints, hints_for
from talos_stacks.core.environment import use_organization
from talos_stacks.core.internal_variables import LAB_PREFIX
from tests.advice.collection import VALUE, Text, guide_steps, messages
from tests.cli.parsers import leaf_commands, parse, usage_error

pytestmark = pytest.mark.slow

PREFIX = "talos-stacks lab run --stack prod --"
WITHOUT_CLUSTER = re.compile(
    r"talos-stacks (--|COMMAND|VALUE|check|cost|draw|import(?! cluster)|kubeadm (preflight|transcribe)|lab|manifests"
    r"|manual|new|rehearse|render|setup|update)"
)
"""The commands that work on files or on labs."""
WITHOUT_STACK = re.compile(r"talos-stacks (import|login|pulumi( help| login| new| plugin| stack (init|rm)| VALUE|$))")
"""The commands that select no stack, or name it in another way."""
CHANGES_NODE = re.compile(r"talosctl .*\b(reboot|remove-member|reset|rollback|shutdown|wipe)\b")
DELETES_CONTAINER = re.compile(
    r"delete (?:their Services and |the |this |that )?(?:crds?|namespaces?|pvc?|persistentvolume\w*)\b", re.IGNORECASE
)
NAMES_DATA = re.compile(r"deletes (?:every|the volumes' data)")


def hints() -> Iterator[tuple[Text, str]]:
    """Yield each command in backticks, with its message."""
    for text in messages():
        if not text.is_help:
            yield from ((text, command) for command in text.quoted_commands)


def own_words(command: str) -> list[str]:
    """Return the arguments of a talos-stacks command, and none for another program."""
    match = re.match(r"(?:\w+=\S* )*talos-stacks (.*?)(?: [<>|] .*)?$", command)
    return shlex.split(match[1]) if match else []


def parse_error(words: list[str]) -> str:
    """Return why a command does not parse. A message may mention a command without its arguments."""
    error = usage_error(words)
    if error and re.search(rf"extra arguments \(({VALUE} ?)+\)|Unexpected argument '{VALUE}'", error.format_message()):
        last = max(index for index, word in enumerate(words) if word == VALUE)
        return parse_error([*words[:last], *words[last + 1 :]])  # It stands for options.
    if error is None:
        passed_on = parse(words).params["pulumi_options"] if words[0] == "up" and "--help" not in words else ()
        return " ".join(word for word in passed_on if word.startswith("-") and word not in ("--replace", "--exclude"))
    is_incomplete = isinstance(error, click.MissingParameter | click.exceptions.NoArgsIsHelpError)
    is_mention = re.search(r"requires an argument|(?<!for )'[A-Z]+'", error.format_message())
    return "" if is_incomplete or is_mention else error.format_message()


def test_commands_parse():
    commands = [(text, own_words(command)) for text, command in hints() if own_words(command)]
    assert len(commands) > 150
    assert [f"{text}: {error}" for text, words in commands if (error := parse_error(words))] == []


@pytest.mark.parametrize(
    "command", ["etcd rejoin --force cp1", "etcd repair", "up --stak prod", "rotate-ca aggregator"]
)
def test_invalid_command_is_detected(command):
    assert parse_error(command.split())


def test_every_command_for_one_stack_is_known():
    for_one_stack = [
        name
        for name, command in leaf_commands().items()
        if any(SINGLE_STACK in param.help for param in command.params) and not name.startswith(("lab", "rehearse"))
    ]
    assert for_one_stack and [name for name in for_one_stack if not name.startswith(STACK_COMMANDS)] == []


def test_commands_name_the_stack_and_its_organization():
    wrong = []
    for text, command in hints():
        if not own_words(command) or WITHOUT_CLUSTER.search(command) or WITHOUT_STACK.search(command):
            continue
        with hints_for("prod"), use_organization("acme"):
            printed = address_hints(f"`{command}`")
            assert address_hints(printed) == printed
        is_addressed = printed.count("--stack") == 1 and re.search("--stack (acme/|NAME|{)", printed)
        if not (is_addressed or "--all" in printed) or parse_error(own_words(printed.strip("`"))):
            wrong.append(f"{text}: {printed}")
    assert wrong == []


def test_commands_in_a_lab_run_in_the_lab(monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, PREFIX)
    wrong = []
    for text, command in hints():
        printed = address_hints(f"`{command}`")
        assert address_hints(printed) == printed
        if not WITHOUT_CLUSTER.match(command) and not re.match(rf"`(\w+=\S* )*{PREFIX} ", printed):
            wrong.append(f"{text}: {printed}")
    assert wrong == []


def test_commands_that_change_something_name_their_target():
    """Otherwise talosctl takes the default nodes of the talosconfig, and talos-stacks rejects --yes."""
    wrong = []
    for text in (*messages(), *guide_steps()):
        for command in () if text.is_help else (*text.quoted_commands, *text.bare_commands):
            is_mention = f"nlike `{command}`" in text.text
            if CHANGES_NODE.match(command) and not re.search(" (-n|--nodes) ", command) and not is_mention:
                wrong.append(str(text))
            if "--yes" in own_words(command) and not re.search("--stack|--all|lab run", command):
                wrong.append(str(text))
    assert wrong == []


def test_deletion_of_a_crd_namespace_or_volume_names_the_data():
    deleting = [advice for advice in (*messages(), *guide_steps()) if DELETES_CONTAINER.search(advice.text)]
    assert deleting and [str(advice) for advice in deleting if not NAMES_DATA.search(advice.text)] == []


@pytest.mark.parametrize(
    ("hint", "expected"),
    [
        ("run `talos-stacks etcd rejoin cp1`", f"run `{PREFIX} talos-stacks etcd rejoin cp1 --stack prod`"),
        ("`A=b talos-stacks up --refresh`", f"`A=b {PREFIX} talos-stacks up --refresh --stack prod`"),
        ("`talos-stacks pulumi config set a < b`", f"`{PREFIX} talos-stacks pulumi config set a --stack prod < b`"),
        ("`talos-stacks up --stack base`", f"`{PREFIX} talos-stacks up --stack base`"),
        ("`talos-stacks up --all`", f"`{PREFIX} talos-stacks up --all`"),
        ("run: talos-stacks recover --stack prod", f"run: {PREFIX} talos-stacks recover --stack prod"),
        ("`talosctl -n 10.0.0.1 reset`", f"`{PREFIX} talosctl -n 10.0.0.1 reset`"),
        ("`qm stop 1; qm destroy 1`", f"`{PREFIX} qm stop 1; {PREFIX} qm destroy 1`"),
        ("`talos-stacks rehearse`", "`talos-stacks rehearse --stack prod`"),
        ("`talos-stacks update`", "`talos-stacks update`"),
        ("error: kubectl is not on PATH", "error: kubectl is not on PATH"),
    ],
)
def test_hint_is_addressed(hint, expected, monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, PREFIX)
    with hints_for("prod"):
        assert address_hints(hint) == expected
