"""The commands, options and make targets that the manual names exist. cli.md includes the examples of `--help`."""

import re
import subprocess

import click
import pytest

from talos_stacks.engine.backend import pulumi_executable
from tests.checkout import ROOT
from tests.docs.command_lines import commands, script_errors, unknown_targets
from tests.docs.pages import PAGES, blocks, code_spans, repository_files
from tools.docs.help_text import root_context, subcommands

_OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
_NOT_FOR_UP = {
    *("--config", "--expect-no-changes", "--logflow", "--run-program"),
    *("--secrets-provider", "--show-secrets", "--target-replace"),
}
"""Options of `pulumi up` that the manual names only for other commands, or to say that they are rejected."""
_REDIRECTED_SECRET = re.compile(
    r"(--show-secrets|state pull|get (machineconfig|mc)\b|talos-stacks (access|kubeconfig|login)|talosctl .*kubeconfig)"
    r"[^|`\n]*(\s>>?\s*[\w~.$/\"]|\|\s*tee\b)"
)


def unknown_words(mention: str) -> list[str]:
    """Return the unknown commands, options and targets in a mention, which may lack required arguments."""
    program, *words = mention.partition(" -- ")[0].split() or [""]
    if program == "make":
        return unknown_targets(words)
    if program != "talos-stacks" or words[:1] == ["pulumi"]:  # Pulumi's own options follow
        return []
    ctx = root_context()
    while words and re.fullmatch(r"[a-z][a-z-]*", words[0]) and (known := subcommands(ctx)):
        if words[0] not in known:
            return words[:1]
        ctx = known[words.pop(0)]
    return [word for word in words if word.startswith("--") and word not in (*own_options(ctx), *passed_on(ctx))]


def own_options(ctx: click.Context) -> set[str]:
    return {name for param in ctx.command.get_params(ctx) for name in (*param.opts, *param.secondary_opts)}


def passed_on(ctx: click.Context) -> set[str]:
    """Return the options of Pulumi that a command takes and that its help lists."""
    return set(re.findall(r"^  (--[a-z-]+)", ctx.command.epilog or "", re.MULTILINE))


def test_help_of_up_lists_the_pulumi_options_that_the_manual_shows():
    up = subcommands(root_context())["up"]
    result = subprocess.run([pulumi_executable(), "up", "--help"], capture_output=True, text=True, check=True)
    known = {"--plan", *re.findall(r"^ +(?:-\w, )?(--[a-z-]+)", result.stdout, re.MULTILINE)}  # Pulumi hides --plan.
    guides = [page for page in PAGES if page.startswith(("docs/how-to/", "docs/tutorial/", "docs/explanation/"))]
    texts = [span for page in guides for span in code_spans(ROOT / page) if re.match(r"--|(\S+ )*up ", span)]
    texts += [
        " ".join(words[words.index("up") :])
        for page in guides
        for block in blocks(page, "console")
        for words in commands(block.text)
        if "up" in words
    ]
    shown = {option for text in texts for option in _OPTION.findall(text)}
    assert passed_on(up) == (shown & known) - own_options(up) - _NOT_FOR_UP


@pytest.mark.parametrize("name", ["preview", "destroy"])
def test_help_says_where_pulumi_options_go_if_the_command_takes_none(name):
    ctx = subcommands(root_context())[name]
    assert not ctx.ignore_unknown_options and f"need `talos-stacks pulumi {name}`" in ctx.command.epilog


def test_commands_in_console_blocks_parse():
    scripts = [block for page in PAGES for block in blocks(page, "console")]
    assert len(scripts) > 100
    assert [f"{block}: {error}" for block in scripts for error in script_errors(block.text)] == []


def test_commands_in_running_text_exist():
    current = [page for page in PAGES if not page.lower().endswith("changelog.md")]  # it names removed commands
    assert [(page, span) for page in current for span in code_spans(ROOT / page) if unknown_words(span)] == []


def test_no_page_hint_or_pipeline_redirects_a_secret_to_a_file():
    """The shell would create a file that others can read, and that Git may commit."""
    names = [name for name in repository_files() if name.startswith(("talos_stacks/", "components/", "pipelines/"))]
    texts = {name: (ROOT / name).read_text(errors="replace") for name in (*PAGES, *names)}
    found = {name: _REDIRECTED_SECRET.search(text.replace("\\\n", "")) for name, text in texts.items()}
    assert {name: match[0] for name, match in found.items() if match} == {}


@pytest.mark.parametrize(
    "line",
    [
        "pulumi stack output --show-secrets talosconfig --stack prod > talosconfig",
        "talos-stacks kubeconfig --out - | tee kubeconfig",
        "talos-stacks access --role os:admin >~/admin.yaml",
        "tofu state pull > state.json",
    ],
)
def test_redirected_secret_is_detected(line: str):
    assert _REDIRECTED_SECRET.search(line)


def test_readme_starts_with_the_lab_and_the_tests():
    assert blocks("README.md", "console")[0].text.splitlines() == ["make lab", "make test"]


@pytest.mark.parametrize(
    "script",
    [
        "talos-stacks check --stacks prod",
        "cat file | .venv/bin/talos-stacks comment # lacks its argument",
        'eval "$(talos-stacks completion sh)"',
        "talos-stacks lab run --stack demo -- talos-stacks state",
        "talos-stacks lab power --stack demo cp-1 \\\n  reboot",
        "LAB_SPEED=1 make rehears STACK=demo",
    ],
)
def test_invalid_command_line_is_detected(script: str):
    assert len(list(script_errors(script))) == 1


@pytest.mark.parametrize("mention", ["make schema gold", "talos-stacks etcd backup", "talos-stacks wipe NODE --force"])
def test_invalid_mention_is_detected(mention: str):
    assert unknown_words(mention) == mention.split()[-1:]
