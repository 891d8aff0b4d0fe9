"""Check a CEL expression's syntax, identifiers and result type. The expression is never evaluated."""

from collections.abc import Mapping
from functools import lru_cache, reduce

from talos_stacks.machinery.cel.declarations import DISK, LINK, MEMBER, OOM_RANKING, OOM_TRIGGER, VOLUME, Context
from talos_stacks.machinery.cel.lexer import CelError
from talos_stacks.machinery.cel.parser import OPTIONAL_MACROS, Expr, parse
from talos_stacks.machinery.cel.types import BOOL, DYN, Type, TypeInference, format_type, variables_of
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.releases.versions import Release

__all__ = ["DISK", "LINK", "MEMBER", "OOM_RANKING", "OOM_TRIGGER", "VOLUME", "Context", "expression_problem"]

_TYPES = frozenset(("bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"))
_MAX_QUOTE = 300  # characters
_MAX_TYPE = 200
"""Characters of a macro's type. Each macro in a chain can double it."""


@lru_cache(maxsize=256)
def expression_problem(text: str, context: Context, release: Release = DEFAULT_RELEASE) -> str:
    """Return why Talos would reject an expression or which limit it exceeds, or an empty string."""
    types, quote = TypeInference(context, release), text.strip()
    if len(quote) > _MAX_QUOTE:
        quote = f"{quote[:_MAX_QUOTE]}..."
    try:
        result = types.resolve(_infer(parse(text, has_optionals=context.optional), variables_of(context), types))
    except (CelError, ValueError) as error:
        return f"{error} in: {quote}"
    if result != (context.result,):
        return f"the expression must return {context.result}, not {format_type(result)}: {quote}"
    return ""


def _infer(node: Expr, variables: Mapping[str, Type], types: TypeInference) -> Type:
    if node.kind == "literal":
        return (node.name,)
    if node.kind == "name":
        if node.name not in variables and node.name not in _TYPES:
            raise CelError(f'unknown identifier "{node.name}"')
        return variables.get(node.name, ("type", DYN))
    if node.kind == "macro":
        return _infer_macro(node, variables, types)
    return _combine(node, [_infer(operand, variables, types) for operand in node.operands], types)


def _combine(node: Expr, operands: list[Type], types: TypeInference) -> Type:
    match node.kind:
        case "field":
            result = types.field_type(operands[0], node.name)
            return ("optional", result) if node.value and result[0] != "optional" else result
        case "logic":
            return reduce(lambda left, right: types.call(node.name, (left, right)), operands)
        case "list":
            return ("list", types.common_type(operands))
        case "map":
            return ("map", types.common_type(operands[::2]), types.common_type(operands[1::2]))
        case "has":
            return BOOL
    return types.call(node.name, operands)


def _infer_macro(node: Expr, variables: Mapping[str, Type], types: TypeInference) -> Type:
    target = _infer(node.operands[0], variables, types)
    if len(format_type(target)) > _MAX_TYPE:
        raise CelError(f"{node.name}() is applied to a value that is nested too deeply")
    is_optional = node.name in OPTIONAL_MACROS
    item = types.call(".value", (target,)) if is_optional else types.iteration_type(target)
    body = [_infer(operand, {**variables, node.value: item}, types) for operand in node.operands[1:]]
    if is_optional:
        return body[0] if node.name == "optFlatMap" else ("optional", body[0])
    if node.name != "map" or len(body) > 1:
        types.call("!", body[:1])
    results = {"map": ("list", body[-1]), "filter": ("list", item)}
    return results.get(node.name, BOOL)
