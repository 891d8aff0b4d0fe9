"""The exceptions raised for an invalid patch, machine config or secrets file."""

from talos_stacks.machinery.problems import ConfigProblem


class ConfigError(Exception):
    """A config that Talos would reject. It holds every problem found, and ``str()`` joins them with semicolons.

    A problem includes the path and the line, but never a secret.
    """

    def __init__(self, *problems: ConfigProblem | str) -> None:
        self.problems = tuple(
            problem if isinstance(problem, ConfigProblem) else ConfigProblem(problem) for problem in problems
        )
        super().__init__("; ".join(map(str, self.problems)))

    def under(self, context: str, document: str = "") -> "ConfigError":
        """Return a copy whose problems are prefixed with ``context`` and, if given, assigned to ``document``."""
        return ConfigError(*(problem.under(context, document) for problem in self.problems))


class NoMatchError(ConfigError):
    """A ``$patch: delete`` that matches nothing."""


class YamlSyntaxError(ConfigError):
    """A YAML syntax error. Its only problem has the parser's message, which may quote the input."""

    def __init__(self, message: str, line: int | None) -> None:
        super().__init__(ConfigProblem(message, line=line, context=("invalid YAML",)))
