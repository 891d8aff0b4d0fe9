"""The errors and warnings about a config, and the exceptions for an invalid patch, machine config or secrets file."""

from dataclasses import dataclass, replace
from typing import override

from talos_stacks.findings import Path


@dataclass(frozen=True)
class ConfigProblem:
    """A reason why Talos would reject a config or warn about it. Callers add a file and a hint to make a finding."""

    message: str
    """The message, which includes the path and the value where they help."""
    path: Path = ()
    """The path within the document."""
    line: int | None = None
    """The line in the input, starting at 1."""
    document: str = ""
    """The title of the document. Empty for the v1alpha1 document."""
    value: str = ""
    """The value that the message quotes."""
    context: tuple[str, ...] = ()
    """What was being parsed or generated, outermost first."""
    subject: str = ""
    """The document or section that the message is about. In a conflict, this is not the document of ``path``."""

    @override
    def __str__(self) -> str:
        """Return a line such as ``patch 0: v1alpha1 document: line 3: machine.hostname is an unknown key``."""
        line = () if self.line is None else (f"line {self.line}",)
        return ": ".join((*self.context, *line, self.message))

    def under(self, context: str, document: str = "") -> ConfigProblem:
        return replace(self, context=(context, *self.context), document=document or self.document)


class ConfigError(Exception):
    """A config that Talos would reject. It holds every problem found, and ``str()`` joins them with semicolons.

    A problem includes the path and the line, but never a secret.
    """

    def __init__(self, *problems: ConfigProblem | str) -> None:
        self.problems = tuple(
            problem if isinstance(problem, ConfigProblem) else ConfigProblem(problem) for problem in problems
        )
        super().__init__("; ".join(map(str, self.problems)))

    def under(self, context: str, document: str = "") -> ConfigError:
        """Return a copy whose problems are prefixed with ``context`` and, if given, assigned to ``document``."""
        return ConfigError(*(problem.under(context, document) for problem in self.problems))


class NoMatchError(ConfigError):
    """A ``$patch: delete`` that matches nothing."""


class YamlSyntaxError(ConfigError):
    """A YAML syntax error. Its only problem has the parser's message, which may quote the input."""

    def __init__(self, message: str, line: int | None) -> None:
        super().__init__(ConfigProblem(message, line=line, context=("invalid YAML",)))
