"""Check a CEL expression's syntax, identifiers and result type.

Types are inferred during parsing. The expression is never evaluated.
"""

import re
from functools import lru_cache

from talos_stacks.machinery.cel.declarations import DISK, LINK, MEMBER, OOM_RANKING, OOM_TRIGGER, VOLUME, Context
from talos_stacks.machinery.cel.lexer import CelError, tokenize
from talos_stacks.machinery.cel.types import BOOL, DYN, NULL, Type, TypeInference, format_type, variables_of
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.releases.versions import Release

__all__ = ["DISK", "LINK", "MEMBER", "OOM_RANKING", "OOM_TRIGGER", "VOLUME", "Context", "expression_problem"]

_PRECEDENCE = (("||",), ("&&",), ("==", "!=", "<", "<=", ">", ">=", "in"), ("+", "-"), ("*", "/", "%"))
# The argument counts of each macro. A call with any other count is treated as a function call, and fails.
_MACROS = {"all": (2,), "exists": (2,), "exists_one": (2,), "map": (2, 3), "filter": (2,)}
_OPTIONAL_MACROS = {"optMap": (2,), "optFlatMap": (2,)}
_RESERVED = frozenset(
    re.findall(
        r"\w+",
        "as break const continue else false for function if import in let loop namespace null package return true var "
        "void while",
    )
)
_TYPES = frozenset(("bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"))
_LITERALS = {"true": BOOL, "false": BOOL, "null": NULL}
_MAX_DEPTH = 100


@lru_cache(maxsize=256)
def expression_problem(text: str, context: Context, release: Release = DEFAULT_RELEASE) -> str:
    """Return why Talos would reject an expression, or an empty string."""
    try:
        result = _Parser(text, context, release).parse()
    except (CelError, ValueError) as error:
        return f"{error} in: {text.strip()}"
    if result != (context.result,):
        return f"the expression must return {context.result}, not {format_type(result)}: {text.strip()}"
    return ""


def _describe_token(text: str) -> str:
    return f'"{text}"' if text else "end of expression"


class _Parser:
    """A recursive descent parser for one expression. Each parsing method returns the type of what it parsed."""

    def __init__(self, text: str, context: Context, release: Release) -> None:
        self._tokens = tokenize(text)
        self._position = 0
        self._depth = 0
        self._optional = context.optional
        self._names = dict(variables_of(context))
        self._macros = _MACROS | _OPTIONAL_MACROS if context.optional else _MACROS
        self._types = TypeInference(context, release)

    def parse(self) -> Type:
        result = self._conditional()
        if self._peek()[1]:
            raise CelError(f'unexpected "{self._peek()[1]}"')
        return self._types.resolve(result)

    def _peek(self) -> tuple[str, str]:
        return self._tokens[min(self._position, len(self._tokens) - 1)]

    def _next(self) -> tuple[str, str]:
        token = self._tokens[self._position]
        self._position += 1
        return token

    def _accept(self, symbol: str) -> bool:
        kind, text = self._peek()
        if kind in ("sign", "name") and text == symbol:
            self._position += 1
            return True
        return False

    def _expect(self, symbol: str) -> None:
        if not self._accept(symbol):
            raise CelError(f'expected "{symbol}" before {_describe_token(self._peek()[1])}')

    def _conditional(self) -> Type:
        self._depth += 1
        if self._depth > _MAX_DEPTH:
            raise CelError("the expression is nested too deeply")
        result = self._binary(0)
        if self._accept("?"):
            first = self._binary(0)
            self._expect(":")
            result = self._types.call("?", (result, first, self._conditional()))
        self._depth -= 1
        return result

    def _binary(self, level: int) -> Type:
        if level == len(_PRECEDENCE):
            return self._unary()
        left = self._binary(level + 1)
        while self._peek()[0] in ("sign", "name") and self._peek()[1] in _PRECEDENCE[level]:
            symbol = self._next()[1]
            left = self._types.call("--" if symbol == "-" else symbol, (left, self._binary(level + 1)))
        return left

    def _unary(self) -> Type:
        for symbol in ("!", "-"):
            repeats = 0
            while self._accept(symbol):
                repeats += 1
            if repeats and not (symbol == "-" and repeats == 1 and self._peek()[0] in ("int", "float")):
                result = self._postfix(self._primary())
                return self._types.call(symbol, (result,)) if repeats % 2 else result
            if repeats:
                return self._postfix(self._number(*self._next(), symbol))
        return self._postfix(self._primary())

    def _postfix(self, result: Type) -> Type:
        while True:
            if self._accept("."):
                result = self._field(result)
            elif self._accept("["):
                optional = self._accept_optional()
                key = self._conditional()
                self._expect("]")
                result = self._types.call("[?]" if optional else "[]", (result, key))
            else:
                return result

    def _accept_optional(self) -> bool:
        if not self._accept("?"):
            return False
        if not self._optional:
            raise CelError("optional syntax (?) is not supported here")
        return True

    def _field(self, target: Type) -> Type:
        optional = self._accept_optional()
        kind, name = self._next()
        if kind != "name" or name in ("in", "true", "false", "null"):
            raise CelError(f'expected a field name after ".", not "{name}"')
        if not optional and self._accept("("):
            return self._method(target, name)
        result = self._types.field_type(target, name)
        return result if not optional or result[0] == "optional" else ("optional", result)

    def _method(self, target: Type, name: str) -> Type:
        if self._count_arguments() in self._macros.get(name, ()):
            return self._macro(target, name)
        return self._types.call(f".{name}", (target, *self._arguments(")")))

    def _count_arguments(self) -> int:
        """Count the arguments up to the closing parenthesis, without consuming them."""
        depth, count, position = 0, int(self._peek()[1] != ")"), self._position
        while (text := self._tokens[min(position, len(self._tokens) - 1)][1]) and (depth or text != ")"):
            depth += (text in ("(", "[", "{")) - (text in (")", "]", "}"))
            count += text == "," and not depth
            position += 1
        return count

    def _macro(self, target: Type, name: str) -> Type:
        kind, local = self._next()
        if kind != "name" or local in _RESERVED:
            raise CelError(f"the first argument of {name}() must be a variable name, not {local}")
        self._expect(",")
        shadowed = self._names.get(local)
        is_optional = name in _OPTIONAL_MACROS
        self._names[local] = (
            self._types.call(".value", (target,)) if is_optional else self._types.iteration_type(target)
        )
        arguments = self._arguments(")")
        if shadowed is None:
            del self._names[local]
        else:
            self._names[local] = shadowed
        if is_optional:
            return arguments[0] if name == "optFlatMap" else ("optional", arguments[0])
        if name != "map" or len(arguments) > 1:
            self._types.call("!", arguments[:1])
        results = {"map": ("list", arguments[-1]), "filter": ("list", self._types.iteration_type(target))}
        return results.get(name, BOOL)

    def _arguments(self, end: str) -> list[Type]:
        types: list[Type] = []
        while not self._accept(end):
            if types:
                self._expect(",")
            if end == "]" and self._accept(end):
                break
            types.append(self._element() if end == "]" else self._conditional())
        return types

    def _element(self) -> Type:
        """Parse a list element. An element prefixed with ``?`` is an optional value, and is unwrapped."""
        if self._accept_optional():
            return self._types.call(".value", (self._conditional(),))
        return self._conditional()

    def _primary(self) -> Type:
        kind, text = self._next()
        if kind in ("int", "uint", "float"):
            return self._number(kind, text)
        if kind == "text":
            return ("bytes",) if "b" in re.match("[bBrR]*", text)[0].lower() else ("string",)  # type: ignore[index]
        if kind == "name" or text == ".":
            return self._name(self._next()[1] if text == "." else text)
        if text == "(":
            result = self._conditional()
            self._expect(")")
            return result
        if text == "[":
            return ("list", self._types.common_type(self._arguments("]")))
        if text == "{":
            return self._map()
        raise CelError(f"unexpected {_describe_token(text)}")

    def _number(self, kind: str, text: str, sign: str = "") -> Type:
        if kind == "float":
            return ("double",)
        number = int(f"{sign}{text.lower().rstrip('u')}", 16 if text.lower().startswith("0x") else 10)
        low, high = (0, 1 << 64) if kind == "uint" else (-(1 << 63), 1 << 63)
        if not low <= number < high:
            raise CelError(f"{text} is too large")
        return (kind,)

    def _map(self) -> Type:
        keys: list[Type] = []
        values: list[Type] = []
        while not self._accept("}"):
            optional = self._accept_optional()
            keys.append(self._conditional())
            self._expect(":")
            value = self._conditional()
            values.append(self._types.call(".value", (value,)) if optional else value)
            if not self._accept(","):
                self._expect("}")
                break
        return ("map", self._types.common_type(keys), self._types.common_type(values))

    def _name(self, name: str) -> Type:
        if name in _LITERALS:
            return _LITERALS[name]
        if name in _RESERVED:
            raise CelError(f'"{name}" is a reserved word')
        if name == "optional" and self._optional and self._accept("."):
            name = f"optional.{self._next()[1]}"
            self._expect("(")
            return self._types.call(name, self._arguments(")"))
        if self._accept("("):
            return (
                self._has()
                if name == "has" and self._count_arguments() == 1
                else self._types.call(name, self._arguments(")"))
            )
        if name in self._names:
            return self._names[name]
        if name in _TYPES:
            return ("type", DYN)
        raise CelError(f'unknown identifier "{name}"')

    def _has(self) -> Type:
        """Parse the argument of ``has()``, which must end with a field selection."""
        start = self._position
        self._arguments(")")
        argument = self._tokens[start : self._position - 1]
        while argument and argument[0][1] == "(" and argument[-1][1] == ")":
            argument = argument[1:-1]
        if len(argument) < 3 or argument[-1][0] != "name" or argument[-2][1] not in (".", "?"):
            raise CelError("has() requires a field, as in has(disk.serial)")
        return BOOL
