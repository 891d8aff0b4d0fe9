"""Define a command and the options that commands share, and run it with its project and stack selected."""

import re
import sys
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import reduce
from itertools import islice, pairwise
from pathlib import Path
from typing import Any, override
lazy import shlex
lazy from dataclasses import fields

import click
from click import ParameterSource

from talos_stacks.cli.options import Options, prepare_project, project_folder, selected_organization, stack_for_hints
from talos_stacks.cli.usage import Documented
lazy from talos_stacks.cli.command_log import command_log
lazy from talos_stacks.core.console.hints import address_command, hints_for
lazy from talos_stacks.core.console.terminal import colorize, print_progress, write_message
lazy from talos_stacks.core.environment import StackName, use_organization
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.run_log import log_error
lazy from talos_stacks.engine.errors import describe_error
lazy from talos_stacks.engine.tools.sources import use_project
lazy from talos_stacks.project import stack_names
lazy from talos_stacks.topology.types import LABEL

type Run = Callable[..., int]
"""A command's function. It gets its ``Options``, and by name each argument that is no field of them."""
type Decorator = Callable[[Run], Run]

PATH = click.Path(readable=False, path_type=Path)
"""A file or a directory. The command reports what is wrong with it."""
PLATFORM = click.Choice(("bare-metal", "openstack", "proxmox", "scaleway"))
"""The kinds of ``topology.platforms``, which is too slow to import for a help text."""
SINGLE_STACK = "$PULUMI_STACK, or the only stack"
"""The default of `--stack` in the help of commands that work on one stack."""
_OPTION_SYNONYMS = {"-s": "--stack", "-y": "--yes", "-C": "--project", "--json": "--output json"}
_HOMONYMS = {
    "update": (
        r"--stack.*|--refresh",
        "`update` updates the project's files; to update a cluster, run `talos-stacks up`",
    ),
    "login": (
        r"--local|\w+://.*",
        "`login` signs in to a cluster; for a state backend, run `talos-stacks pulumi login`",
    ),
}
"""Commands whose name means something else in Pulumi, the arguments that show that meaning, and the correction."""
_POSITIONAL_STACK = re.compile(r"(?:STACK=)?(\w[\w.-]*)")
_ARGUMENTS = "talos_stacks.arguments"
"""The key of a command's own words in ``Context.meta``."""


class Command(Documented):
    """A command that does something. With ``resumes``, it says after Ctrl-C to run the same command line again."""

    allow_extra_args = True  # so that ``parse_args`` can suggest a correction

    def __init__(self, name: str, *, options: type[Options] = Options, resumes: bool = False, **settings: Any) -> None:
        super().__init__(name, **settings)
        self._options_type = options
        self._resumes = resumes

    @property
    def option_names(self) -> list[str]:
        """All names of the command's options, except those for help."""
        options = (param for param in self.params if isinstance(param, click.Option))
        return [name for option in options for name in (*option.opts, *option.secondary_opts)]

    @override
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and correct the mistakes for which click has no suggestion or a misleading one."""
        if ctx.resilient_parsing:
            return super().parse_args(ctx, args)
        ctx.meta[_ARGUMENTS] = list(args)
        if ctx.allow_interspersed_args:
            self._reject_missing_values(ctx, args)
        try:
            extra = super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            self.reject_known_mistake(ctx, error.option_name)
            raise
        if extra:
            self.reject_known_mistake(ctx, extra[0])
            ctx.fail(f"Got unexpected extra arguments ({shlex.join(extra)})")
        return []

    def reject_known_mistake(self, ctx: click.Context, word: str) -> None:
        """Raise UsageError with a correction, if the meaning of an unexpected word can be guessed."""
        names = self.option_names
        pattern, correction = _HOMONYMS.get(ctx.command_path.partition(" ")[2], ("", ""))
        if pattern and re.fullmatch(pattern, word):
            ctx.fail(correction)
        if word.startswith("--no-") and (negated := word.replace("--no-", "--", 1)) in names:
            ctx.fail(f"No such option {word!r}. {negated!r} has no opposite, so omit the option.")
        if (meant := _OPTION_SYNONYMS.get(word)) and meant.split()[0] in names and not ctx.ignore_unknown_options:
            ctx.fail(f"No such option {word!r}. Did you mean {meant!r}?")
        lacks_stack = "--stack" in names and ctx.get_parameter_source("stack_name") != ParameterSource.COMMANDLINE
        if lacks_stack and (named := _POSITIONAL_STACK.fullmatch(word)):
            ctx.fail(f"Unexpected argument {word!r}; to name a stack, use --stack {named[1]}")

    def _reject_missing_values(self, ctx: click.Context, args: list[str]) -> None:
        """click takes any word as a value. With an empty variable, `--out $FILE --force` would write to "--force"."""
        options = (param for param in self.params if isinstance(param, click.Option) and not param.is_flag)
        with_value = {name for option in options for name in option.opts}
        for word, following in pairwise(args):
            if word in with_value and re.fullmatch(r"--?[A-Za-z]\S*|--", following):
                ctx.fail(f"Option {word!r} requires an argument.")

    @override
    def invoke(self, ctx: click.Context) -> int:
        """Run the command and return its exit code. An error gets a message instead of a traceback."""
        with ExitStack() as selection:  # the hints of an error need the stack too
            try:
                return self._run(ctx, selection)
            except BrokenPipeError:  # the reader is gone, so the entry point exits silently
                raise
            except Exception as error:
                message = "\n  ".join(describe_error(error).splitlines())
                log_error(message)
                write_message(f"{colorize('error:', 'red', sys.stderr)} {message}", sys.stderr)
                return 1

    def _run(self, ctx: click.Context, selection: ExitStack) -> int:
        """Check the project, select it, the organization and the stack until ``selection`` closes, and run."""
        arguments = dict(ctx.params)
        shared = [field.name for field in fields(self._options_type) if field.name in arguments]
        options = self._options_type(**{name: arguments.pop(name) for name in shared})
        name, has_project = ctx.command_path.partition(" ")[2], "project" in shared
        if "stack_name" in shared:
            selection.enter_context(use_organization(selected_organization(options, name, has_project=has_project)))
        selection.enter_context(use_project(options.project))
        selection.enter_context(hints_for(stack_for_hints(options, has_project=has_project)))
        line = shlex.join([*ctx.command_path.split(), *ctx.meta[_ARGUMENTS]])
        if has_project:
            prepare_project(options, name)
            selection.enter_context(command_log(options, name, line))
        assert self.callback  # noqa: S101 - `command` sets it
        with options.cleanup:
            try:
                code: int = self.callback(options, **arguments)
            except KeyboardInterrupt:
                if self._resumes:
                    print_progress(f"interrupted; to continue, run: {address_command(line)}")
                raise
        return code


class WrapperCommand(Command):
    """A command that passes its arguments to another program, as ``words``.

    Its own options can be anywhere before `--`. It leaves --help to the program, unless that is the first argument.
    """

    @override
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        own: list[str] = []
        passed: list[str] = []
        remaining = iter(args)
        for word in remaining:
            if word == "--":  # After the program's first argument, it has a meaning for the program.
                passed += [word, *remaining] if passed else remaining
            elif word in self.option_names:
                own += [word, *islice(remaining, 1)]
            elif word.partition("=")[0] in self.option_names or (word in ctx.help_option_names and not passed):
                own.append(word)
            else:
                passed.append(word)
        return super().parse_args(ctx, [*own, "--", *passed] if passed else own)

    @override
    def _reject_missing_values(self, ctx: click.Context, args: list[str]) -> None:
        super()._reject_missing_values(ctx, args[: args.index("--") + 1] if "--" in args else args)


def command(
    name: str, *, with_project: bool = True, cls: type[Command] = Command, **settings: Any
) -> Callable[[Run], Command]:
    """Make a function a ``Command``, by default with --project. Only a subcommand needs a ``short_help``."""
    define = click.command(name, cls=cls, **settings)
    return lambda run: define(_project_option(run) if with_project else run)


def combine(*decorators: Decorator) -> Decorator:
    """Join decorators, as if they were written in this order above a function."""
    return lambda run: reduce(lambda result, decorate: decorate(result), reversed(decorators), run)


def stack_option(default: str = "all stacks") -> Decorator:
    """Add --stack. ``default`` describes the default in the help."""
    return click.option(
        "--stack",
        "stack_name",
        metavar="NAME",
        multiple=True,
        callback=single_stack,
        shell_complete=_complete_stack,
        help=f"the stack defined in Pulumi.NAME.yaml (default: {default})",
    )


def single_stack(ctx: click.Context, _: click.Parameter, names: tuple[str, ...]) -> StackName | None:
    """Parse the value of --stack, and reject an empty or repeated one. By default, click keeps the last one."""
    if len(names) > 1:
        ctx.fail("--stack can be given only once; name one stack, or omit it for the default")
    if names == ("",):
        ctx.fail("--stack is empty; name a stack, or omit it for the default")
    return StackName.parse(names[0]) if names else None


def _complete_stack(ctx: click.Context, _: click.Parameter, incomplete: str) -> list[str]:
    with suppress(CliError):
        folder = project_folder(Options(project=ctx.params.get("project")))
        return [name for name in stack_names(folder) if name.startswith(incomplete)]
    return []


def output_option(*extra_formats: str) -> Decorator:
    """Add --output, with text, JSON and any extra formats."""
    formats = click.Choice(("text", "json", *extra_formats))
    return click.option("--output", type=formats, default="text", help="output format (default: text)")


_project_option = click.option(
    "--project",
    type=PATH,
    metavar="DIR",
    help="the project with the stack files (default: the nearest one from the current directory upward)",
)
node_option = click.option("--node", metavar="NAME", multiple=True, help="limit to this node; repeatable")
talosconfig_option = click.option(
    "--talosconfig", type=PATH, metavar="FILE", help="use these credentials instead of those in the Pulumi state"
)
files_only_option = click.option(
    "--files-only", is_flag=True, help="do not run your own program, and leave out its topology and patches"
)
yes_option = click.option("--yes", is_flag=True, help="skip the confirmation prompt")


def _parse_stack_name(text: str) -> str:
    if not re.fullmatch(LABEL, StackName.parse(text).stack):
        raise ValueError(f"{text!r} is not a valid name; use lowercase letters, digits and hyphens")
    return text


new_stack_option = click.option(
    "--stack",
    "--name",
    "stack_name",
    type=_parse_stack_name,
    multiple=True,
    callback=single_stack,
    required=True,
    metavar="NAME",
    help="the name of the new stack",
)
_CI_SECTIONS = {"github": "github-actions", "gitlab": "gitlab-ci", "operator": "pulumi-kubernetes-operator"}
extras_options = combine(
    click.option("--ci", type=click.Choice(tuple(_CI_SECTIONS)), help="add the pipelines for this system"),
    click.option("--renovate", is_flag=True, help="add the settings for Renovate"),
)
"""The options with which `new` and `update` add pipelines and Renovate to a project."""


def selected_extras(ci: str | None, renovate: bool) -> list[str]:
    extras = [ci] if ci else []
    return [*extras, "renovate"] if renovate else extras


def next_step_for(ci: str) -> str:
    """Return the line that says where the user finds the settings of a CI system."""
    return f"to set up the pipelines, read `talos-stacks manual docs/how-to/ci.md#{_CI_SECTIONS[ci]}`"
