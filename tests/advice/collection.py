"""Find the advice in the source and in the guides."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache

from talos_stacks.core.console.hints import CLIENTS
from tests.checkout import ROOT

VALUE = "VALUE"
"""Stands for each value that a message inserts."""
_PACKAGES = ("components", "talos_stacks")
_WITHOUT_ADVICE = re.compile(r"talos_stacks/(clients/talos/gen|simulator/(machine|fake_providers|cloud|kubeadm))/")
"""Generated code, and fakes, whose messages are those of the programs that they imitate."""
_GUIDES = ("docs/how-to/*.md", "docs/tutorial/*.md", "docs/reference/*.md")
_GENERATED = "<!-- Generated from the talos-stacks source"
"""Marks the reference pages that only repeat help texts, docstrings and the changelog."""
_PROGRAM = rf"(?:\w+=\S* )*(?:talos-stacks|{'|'.join(CLIENTS)})"
_QUOTED_COMMAND = re.compile(rf"`({_PROGRAM} [^`\n]+)`")
_BARE_COMMAND = re.compile(rf"(?:^ *|: )({_PROGRAM} (?!is |has |does |was |cannot )[a-z-][^`\n]*)$", re.MULTILINE)
_INSTRUCTION = re.compile(
    r"(?:^|[;.:,] |\bor |\bthen |\bfirst |\| )(?:add|change|choose|comment out|correct|delete|do not|edit|keep|move"
    r"|install|pass|put|remove|rename|rejoin|repair|restore|retire|revert|run|select|set|use|wipe) ",
    re.IGNORECASE,
)


@dataclass(frozen=True)
class Text:
    """A string in the source, or a line of a guide."""

    file: str
    line: int
    text: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.text}"

    @property
    def is_help(self) -> bool:
        """Whether this is the help of a command, which is printed as it is and describes no particular stack."""
        return self.file.startswith("talos_stacks/cli/") and ("\n\n" in self.text or "examples:" in self.text)

    @property
    def quoted_commands(self) -> list[str]:
        return _QUOTED_COMMAND.findall(self.text)

    @property
    def bare_commands(self) -> list[str]:
        """The commands without backticks that fill or end a line."""
        return _BARE_COMMAND.findall(self.text)

    @property
    def is_advice(self) -> bool:
        return bool(self.quoted_commands or self.bare_commands or _INSTRUCTION.search(self.text))


@cache
def source_strings() -> list[Text]:
    """Return every string of the product that has several words or sets a variable, except for docstrings."""
    found = []
    for package in _PACKAGES:
        for path in sorted((ROOT / package).rglob("*.py")):
            file = path.relative_to(ROOT).as_posix()
            for line, text in strings_in(ast.parse(path.read_text(encoding="utf-8"))):
                if re.search("[ =]|talos-stacks-", text):
                    found.append(Text(file, line, text))
    return found


def messages() -> list[Text]:
    """Return the strings that tell the user to run or to edit something."""
    return [text for text in source_strings() if not _WITHOUT_ADVICE.match(text.file) and text.is_advice]


@cache
def guide_steps() -> list[Text]:
    """Return the lines of the guides and reference pages that tell the user to run or to edit something."""
    found = []
    for pattern in _GUIDES:
        for path in sorted(ROOT.glob(pattern)):
            page = path.read_text(encoding="utf-8")
            if _GENERATED in page:
                continue
            for number, line in enumerate(page.splitlines(), 1):
                found.append(Text(path.relative_to(ROOT).as_posix(), number, line))
    return [text for text in found if text.is_advice]


def strings_in(tree: ast.AST) -> Iterator[tuple[int, str]]:
    pending = [tree]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.lineno, node.value
        elif isinstance(node, ast.JoinedStr):
            yield node.lineno, "".join(_literal(part) for part in node.values)
            pending += [part for part in node.values if isinstance(part, ast.FormattedValue)]
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            pending += ast.iter_child_nodes(node)


def _literal(part: ast.expr) -> str:
    return str(part.value) if isinstance(part, ast.Constant) else VALUE
