"""Cosmic Ray operators for the breaks that count: changed conditions and values, and skipped statements and arguments.

Each keeps the original text in the mutant, so that no line moves and no closure loses a variable.
"""

import re
from functools import lru_cache

from cosmic_ray.operators.operator import Example, Operator
from cosmic_ray.plugins import get_operator
from parso.python.tree import Name

from tests.mutations.signatures import is_optional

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
        return Name(self.replacement(node), node.start_pos, node.get_first_leaf().prefix)

    def replacement(self, node):
        return self.template.format(text_of(node))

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

    def replacement(self, node):
        function = self._protection(node)
        # A secret stays an Output, or its users would crash and so hide that nothing tests the secrecy.
        plain = function.replace("Output.secret", "Output.from_input")
        if plain == function:
            plain = "(lambda value, *_: value)"
        return text_of(node).replace(function, plain, 1)

    def _protection(self, node):
        function, parenthesis, _ = text_of(node).partition("(")
        is_protection = any(f".{function}".endswith(f".{name}") for name in PROTECTIONS)
        return function if parenthesis and is_protection else None


def _is_in_output(node) -> bool:
    """Return whether a node is part of a message, or of an argument of a call that is no guard."""
    call = node.search_ancestor("atom_expr")
    while call and not _NO_GUARD.search(_called_function(call)):
        call = call.search_ancestor("atom_expr")
    return call is not None or _is_in_message(node)


def _is_keyword_argument(node) -> bool:
    return node.type == "argument" and node.children[1] == "="


class Dropped(_Rewrite):
    """Drops an optional keyword argument, or the last positional argument if that is optional."""

    example = Example("a(b, c=d)", "a(b, **(dict(c=d) if False else {}))")

    def matches(self, node):
        trailer = node.parent.parent if node.parent.type == "arglist" else node.parent
        if trailer.type != "trailer" or trailer.children[0] != "(" or node.type in ("operator", "arglist"):
            return False
        if _is_in_output(node):
            return False
        function = trailer.get_previous_leaf().value
        if _is_keyword_argument(node):
            return is_optional(function, node.children[0].value)
        arguments = [item for item in node.parent.children if item.type != "operator"]
        positional = [item for item in arguments if not _is_keyword_argument(item)]
        is_plain = all(item.type != "argument" for item in positional)  # no star and no generator
        return is_plain and node is positional[-1] and is_optional(function, len(positional) - 1)

    def replacement(self, node):
        if _is_keyword_argument(node):
            return f"**(dict({text_of(node)}) if False else {{}})"
        return f"*([{text_of(node)}] if False else ())"


class Unassigned(_Rewrite):
    """Skips an assignment that replaces a value. Without a name's first one, the code would only crash."""

    template = "if False: {}"
    example = Example("def f():\n a = 1\n a = 2\n", "def f():\n a = 1\n if False: a = 2\n")

    def matches(self, node):
        function = node.search_ancestor("funcdef") if node.type == "expr_stmt" else None
        if function is None or node.children[1].type == "annassign":
            return False
        target = node.children[0]
        if node.children[1] != "=":
            return True
        if target.type == "atom_expr":
            return function.name.value != "__init__" or target.children[-1].children[0] == "["
        return target.type == "name" and _is_bound_before(target, function)


def _is_bound_before(name, function) -> bool:
    """Return whether a parameter, or an earlier assignment in a block around a name, has given it a value."""
    for other in name.get_root_node().get_used_names()[name.value]:
        definition = other.get_definition()
        if definition and function.start_pos < other.start_pos < name.start_pos:
            block = definition.search_ancestor("suite", "funcdef")
            if block.end_pos >= name.end_pos:
                return True
    return False


class Sign(_Rewrite):
    """Swaps plus and minus, except beside a literal that is no number."""

    example = Example("a = b - 1", "a = b + 1")

    def matches(self, node):
        if node.type != "operator" or node.value not in ("+", "-", "+=", "-=") or _is_in_output(node):
            return False
        return not any(re.match(r"""f?["'{\[]|(frozen)?set\(""", text_of(item)) for item in node.parent.children)

    def replacement(self, node):
        return node.value.translate(str.maketrans("+-", "-+"))


class Constant(_Rewrite):
    """Swaps True and False, 0 and 1, two numeric constants of a module, or two members of an enum that it uses."""

    example = Example("A = 2\nB = 3\nc(A)\n", "A = 2\nB = 3\nc(B)\n")

    def matches(self, node):
        if node.type not in ("keyword", "number", "name") or node.parent.type == "while_stmt":
            return False
        return bool(self.replacement(node)) and not _is_in_output(node)

    def replacement(self, node):
        if node.type != "name":
            return {"True": "False", "False": "True", "0": "1", "1": "0"}.get(node.value, "")
        if not node.value.isupper() or node.is_definition():
            return ""
        dot = node.get_previous_leaf()
        names = _constants(node.get_root_node(), dot.get_previous_leaf().value if dot == "." else "")
        if node.value not in names or len(names) == 1:
            return ""
        return names[names.index(node.value) - 1]


@lru_cache(maxsize=64)
def _constants(module, owner: str) -> list[str]:
    """Return the members of a class that a module names, or without a class its own numeric constants."""
    pattern = rf"\b{re.escape(owner)}\.([A-Z][A-Z_0-9]*)\b" if owner else r"^([A-Z_][A-Z_0-9]*) = \d"
    is_class = re.match(r"_?[A-Z][a-z]", owner)
    return list(dict.fromkeys(re.findall(pattern, module.get_code(), re.MULTILINE))) if is_class or not owner else []


_BOUNDARIES = ("Lt_LtE", "LtE_Lt", "Gt_GtE", "GtE_Gt")
OPERATORS = {
    "always": Always(),
    "never": Never(),
    "skipped": Skipped(),
    "unprotected": Unprotected(),
    "dropped": Dropped(),
    "unassigned": Unassigned(),
    "sign": Sign(),
    "constant": Constant(),
    **{name: get_operator(f"core/ReplaceComparisonOperator_{name}")() for name in _BOUNDARIES},
}
