"""Cosmic Ray operators for the breaks that count: a changed condition, a skipped call, a dropped raise or protection.

Each keeps the original text in the mutant, so that no line moves and no closure loses a variable.
"""

import re

from cosmic_ray.operators.operator import Example, Operator
from cosmic_ray.plugins import get_operator
from parso.python.tree import Name

PROTECTIONS = ("Output.secret", "mask")
"""The functions that protect a value."""
_NO_GUARD = re.compile(r"(^|\.)_?(report|print_progress|info|sleep|add_argument|add_\w+_option)$")
"""The calls that only show progress, pace a loop or declare an option."""


def text_of(node) -> str:
    return node.get_code(include_prefix=False)


class _Rewrite(Operator):
    """Puts each matching node into a template."""

    template: str
    example: Example

    def mutation_positions(self, node):
        if node.parent and self.matches(node):
            yield node.start_pos, node.end_pos

    def mutate(self, node, index):
        return Name(self.template.format(text_of(node)), node.start_pos, node.get_first_leaf().prefix)

    @classmethod
    def examples(cls):
        return [cls.example]


def _is_condition(node) -> bool:
    if node.type == "keyword":
        return False
    if node.get_previous_sibling() in ("if", "elif"):
        return True
    is_part = node.parent.type in ("and_test", "or_test", "not_test", "while_stmt")
    return node.type in ("comparison", "not_test") and not is_part


def _is_operand(node, operation: str) -> bool:
    if node.parent.type != operation or node.type == "keyword":
        return False
    last = node.parent.children[-1]
    is_default = last.type in ("string", "fstring", "number") or text_of(last) in ("()", "[]", "{}", "None")
    return not is_default


def _is_in_message(node) -> bool:
    return node.search_ancestor("fstring", "raise_stmt") is not None


def _called_function(node) -> str:
    """Return the text of what a node calls, or "" if it is no call."""
    if node.type != "atom_expr" or node.children[-1].type != "trailer" or node.children[-1].children[0] != "(":
        return ""
    return "".join(text_of(child) for child in node.children[:-1] if child != "await")


class Always(_Rewrite):
    template = "(({}) or True)"
    example = Example("if a: pass", "if ((a) or True): pass")

    def matches(self, node):
        return (_is_condition(node) or _is_operand(node, "and_test")) and not _is_in_message(node)


class Never(_Rewrite):
    template = "(({}) and False)"
    example = Example("while a: pass", "while ((a) and False): pass")

    def matches(self, node):
        is_loop_condition = node.get_previous_sibling() == "while" and node != "True"
        return (is_loop_condition or _is_condition(node) or _is_operand(node, "or_test")) and not _is_in_message(node)


class Skipped(_Rewrite):
    template = "if False: {}"
    example = Example("report(a)\nrequire(a)\n", "report(a)\nif False: require(a)\n")

    def matches(self, node):
        if node.parent.type != "simple_stmt":
            return False
        function = _called_function(node)
        return node.get_first_leaf() == "raise" or bool(function and not _NO_GUARD.search(function))


class Unprotected(_Rewrite):
    example = Example("a = mask(b).strip()", "a = (lambda value, *_: value)(b).strip()")

    def matches(self, node):
        return node.type == "atom_expr" and self._protection(node) is not None

    def mutate(self, node, index):
        function = self._protection(node)
        # A secret stays an Output, or its users would crash and so hide that nothing tests the secrecy.
        plain = function.replace("Output.secret", "Output.from_input")
        if plain == function:
            plain = "(lambda value, *_: value)"
        return Name(text_of(node).replace(function, plain, 1), node.start_pos, node.get_first_leaf().prefix)

    def _protection(self, node):
        function, parenthesis, _ = text_of(node).partition("(")
        is_protection = any(f".{function}".endswith(f".{name}") for name in PROTECTIONS)
        return function if parenthesis and is_protection else None


_BOUNDARIES = ("Lt_LtE", "LtE_Lt", "Gt_GtE", "GtE_Gt")
OPERATORS = {
    "always": Always(),
    "never": Never(),
    "skipped": Skipped(),
    "unprotected": Unprotected(),
    **{name: get_operator(f"core/ReplaceComparisonOperator_{name}")() for name in _BOUNDARIES},
}
