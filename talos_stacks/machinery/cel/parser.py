"""Split one of Talos's CEL expressions into tokens, and parse them into a syntax tree."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Literal

from talos_stacks.core.limits import CEL_LENGTH, CEL_LOOPS, SELECTOR_DEPTH

_TOKEN = re.compile(
    r"""\s*+(?://[^\n]*+\s*+)*+(?:
    (?P<float>(?:[0-9]+\.[0-9]+(?:[eE][-+]?[0-9]+)?|[0-9]+[eE][-+]?[0-9]+|\.[0-9]+(?:[eE][-+]?[0-9]+)?))
    |(?P<uint>(?:0x[0-9a-fA-F]+|[0-9]+)[uU])
    |(?P<int>0x[0-9a-fA-F]+|[0-9]+)
    |(?P<text>[bBrR]{0,2}(?:\"\"\"(?:\\.|[^\\])*?\"\"\"|'''(?:\\.|[^\\])*?'''|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'))
    |(?P<name>[A-Za-z_][A-Za-z0-9_]*)
    |(?P<sign>\|\||&&|==|!=|<=|>=|[-+*/%<>!?:.,()\[\]{}])
    )""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT = re.compile(r"\s*(?://[^\n]*\s*)+")


_CONTROL_CHARACTERS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))
_RAW = re.compile(r"[bB]?[rR]")
_ESCAPE = re.compile(r"""\\(?:[abfnrtv"'`?\\]|[xX][0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-3][0-7]{2})""")

_PRECEDENCE = (("||",), ("&&",), ("==", "!=", "<", "<=", ">", ">=", "in"), ("+", "-"), ("*", "/", "%"))
# The argument counts of each macro. A call with any other count is treated as a function call, and fails.
_MACROS = {"all": (2,), "exists": (2,), "exists_one": (2,), "map": (2, 3), "filter": (2,)}
OPTIONAL_MACROS = {"optMap": (2,), "optFlatMap": (2,)}
_RESERVED = frozenset(
    re.findall(
        r"\w+",
        "as break const continue else false for function if import in let loop namespace null package return true var "
        "void while",
    )
)
_LITERALS = {"true": ("bool", True), "false": ("bool", False), "null": ("null", None)}
_TOO_DEEP = f"the expression is nested too deeply (the limit is {SELECTOR_DEPTH} levels)"


class CelError(Exception):
    """A syntax or name error in a CEL expression."""


def tokenize(text: str) -> list[tuple[str, str]]:
    """Return the kind and text of each token, followed by an end token. Raises CelError for invalid input."""
    result: list[tuple[str, str]] = []
    position, end = 0, len(text.rstrip())
    while position < end:
        match = _TOKEN.match(text, position)
        if match is None and _COMMENT.fullmatch(text, position):
            break
        if match is None:
            raise CelError(f'invalid token "{text[position:].strip()[:10]}"')
        if match.lastgroup == "text" and not _has_valid_escapes(match["text"]):
            raise CelError(f'invalid escape sequence in "{match["text"][:10]}"')
        result.append((str(match.lastgroup), match[str(match.lastgroup)]))
        position = match.end()
    return [*result, ("end", "")]


def _unquote(token: str) -> str | bytes:
    """Return the value of a string or bytes literal. Raises CelError."""
    quoted = token.lstrip("bBrR")
    is_bytes = "b" in token.removesuffix(quoted).lower()
    width = 3 if quoted.startswith(('"""', "'''")) else 1
    text = quoted[width:-width]
    try:
        if is_bytes:
            text = text.encode().decode("latin-1")  # one character for each byte, as an escape yields
        if not _RAW.match(token):
            text = _ESCAPE.sub(_unescape, text)
        return text.encode("latin-1") if is_bytes else text.encode().decode()  # a surrogate does not encode
    except ValueError, OverflowError:
        raise CelError(f'invalid escape sequence in "{token[:10]}"') from None


def _unescape(match: re.Match[str]) -> str:
    code = match[0][1:]
    if len(code) == 1:
        return _CONTROL_CHARACTERS.get(code, code)
    return chr(int(code, 8) if code.isdigit() else int(code[1:], 16))


def _has_valid_escapes(text: str) -> bool:
    """Return whether a string literal is raw, or all of its backslashes start valid escape sequences."""
    return bool(_RAW.match(text)) or "\\" not in _ESCAPE.sub("", text)


@dataclass
class Expr:
    """A node of the syntax tree. Trees are cached, so they must not be modified.

    Attributes:
        name: The type of a literal, or the name of a variable, field, macro, function, operator or ``.method``.
        operands: A receiver comes first. ``logic`` has two or more, and a map has its keys and values in turn.
        value: The value of a literal, the variable of a macro, or whether a field is optional.
    """

    kind: Literal["literal", "name", "field", "call", "logic", "macro", "has", "list", "map"]
    name: str = ""
    operands: tuple[Expr, ...] = ()
    value: Any = None
    depth: int = field(init=False)
    loops: int = field(init=False)
    """How many macros run inside each other."""

    def __post_init__(self) -> None:
        """Raise CelError if the tree exceeds a limit."""
        self.depth = 1 + max((operand.depth for operand in self.operands), default=0)
        self.loops = max((operand.loops for operand in self.operands), default=0)
        if self.kind == "macro":
            self.loops = max(self.loops, *(1 + body.loops for body in self.operands[1:]))
        if self.depth > SELECTOR_DEPTH:
            raise CelError(_TOO_DEEP)
        if self.loops > CEL_LOOPS:
            raise CelError(f"the expression nests more than {CEL_LOOPS} loops")

    def walk(self) -> Iterator[Expr]:
        yield self
        for operand in self.operands:
            yield from operand.walk()


def parse(text: str, *, has_optionals: bool = False) -> Expr:
    """Parse an expression. Raises CelError."""
    if len(text) > CEL_LENGTH:
        raise CelError(f"the expression is longer than {CEL_LENGTH:,} characters")
    return _Parser(text, has_optionals).parse()


@lru_cache(maxsize=256)
def parse_selector(text: str) -> Expr:
    """Parse a disk or link selector. An invalid one becomes `null`, about which nothing can be said."""
    try:
        return parse(text)
    except CelError:
        return Expr("literal", "null")


def _describe_token(text: str) -> str:
    return f'"{text}"' if text else "end of expression"


def _number(kind: str, text: str, sign: str = "") -> Expr:
    if kind == "float":
        return Expr("literal", "double", value=float(sign + text))
    digits = text.lower().removeprefix("0x").rstrip("u").lstrip("0")
    number = int(f"{sign}0{digits[:21]}", 16 if text.startswith("0x") else 10)  # 21 digits are too large already
    low, high = (0, 1 << 64) if kind == "uint" else (-(1 << 63), 1 << 63)
    if not low <= number < high:
        raise CelError(f"{text} is too large")
    return Expr("literal", kind, value=number)


class _Parser:
    """A recursive descent parser for one expression."""

    def __init__(self, text: str, has_optionals: bool) -> None:
        self._tokens = tokenize(text)
        self._position = 0
        self._depth = 0
        self._has_optionals = has_optionals
        self._macros = _MACROS | OPTIONAL_MACROS if has_optionals else _MACROS

    def parse(self) -> Expr:
        result = self._conditional()
        if self._peek()[1]:
            raise CelError(f'unexpected "{self._peek()[1]}"')
        return result

    def _peek(self) -> tuple[str, str]:
        return self._tokens[min(self._position, len(self._tokens) - 1)]

    def _next(self) -> tuple[str, str]:
        token = self._peek()
        self._position += 1
        return token

    def _accept(self, symbol: str) -> bool:
        if self._peek()[1] != symbol:
            return False
        self._position += 1
        return True

    def _expect(self, symbol: str) -> None:
        if not self._accept(symbol):
            raise CelError(f'expected "{symbol}" before {_describe_token(self._peek()[1])}')

    def _conditional(self) -> Expr:
        self._depth += 1
        if self._depth > SELECTOR_DEPTH:
            raise CelError(_TOO_DEEP)
        result = self._binary(0)
        if self._accept("?"):
            first = self._binary(0)
            self._expect(":")
            result = Expr("call", "?", (result, first, self._conditional()))
        self._depth -= 1
        return result

    def _binary(self, level: int) -> Expr:
        if level == len(_PRECEDENCE):
            return self._unary()
        left = self._binary(level + 1)
        while self._peek()[1] in _PRECEDENCE[level]:
            symbol = self._next()[1]
            operands = [left, self._binary(level + 1)]
            if symbol in ("&&", "||"):
                while self._accept(symbol):
                    operands.append(self._binary(level + 1))
                return Expr("logic", symbol, tuple(operands))
            left = Expr("call", "--" if symbol == "-" else symbol, tuple(operands))
        return left

    def _unary(self) -> Expr:
        symbol, repeats = self._peek()[1], 0
        while symbol in ("!", "-") and self._accept(symbol):
            repeats += 1
        if symbol == "-" and repeats == 1 and self._peek()[0] in ("int", "float"):
            return self._postfix(_number(*self._next(), symbol))
        result = self._postfix(self._primary())
        return Expr("call", symbol, (result,)) if repeats % 2 else result

    def _postfix(self, result: Expr) -> Expr:
        while True:
            if self._accept("."):
                result = self._member(result)
            elif self._accept("["):
                operator = "[?]" if self._accept_optional() else "[]"
                result = Expr("call", operator, (result, self._conditional()))
                self._expect("]")
            else:
                return result

    def _accept_optional(self) -> bool:
        if not self._accept("?"):
            return False
        if not self._has_optionals:
            raise CelError("optional syntax (?) is not supported here")
        return True

    def _member(self, target: Expr) -> Expr:
        is_optional = self._accept_optional()
        kind, name = self._next()
        if kind != "name" or name in ("in", *_LITERALS):
            raise CelError(f'expected a field name after ".", not "{name}"')
        if is_optional or not self._accept("("):
            return Expr("field", name, (target,), is_optional)
        arguments = self._arguments(")")
        if len(arguments) not in self._macros.get(name, ()):
            return Expr("call", f".{name}", (target, *arguments))
        if arguments[0].kind != "name":
            raise CelError(f"the first argument of {name}() must be a variable name")
        return Expr("macro", name, (target, *arguments[1:]), arguments[0].name)

    def _arguments(self, end: str) -> tuple[Expr, ...]:
        """Parse the arguments of a call, or the items of a list. An item after ``?`` is optional, and is unwrapped."""
        items: list[Expr] = []
        while not self._accept(end):
            if items:
                self._expect(",")
            if end == "]" and self._accept(end):
                break
            is_optional = end == "]" and self._accept_optional()
            item = self._conditional()
            items.append(Expr("call", ".value", (item,)) if is_optional else item)
        return tuple(items)

    def _primary(self) -> Expr:
        kind, text = self._next()
        if kind in ("int", "uint", "float"):
            return _number(kind, text)
        if kind == "text":
            value = _unquote(text)
            return Expr("literal", "bytes" if isinstance(value, bytes) else "string", value=value)
        if kind == "name" or text == ".":
            return self._name(self._next()[1] if text == "." else text)
        if text == "(":
            result = self._conditional()
            self._expect(")")
            return result
        if text == "[":
            return Expr("list", operands=self._arguments("]"))
        if text == "{":
            return self._map()
        raise CelError(f"unexpected {_describe_token(text)}")

    def _map(self) -> Expr:
        operands: list[Expr] = []
        while not self._accept("}"):
            is_optional = self._accept_optional()
            operands.append(self._conditional())
            self._expect(":")
            value = self._conditional()
            operands.append(Expr("call", ".value", (value,)) if is_optional else value)
            if not self._accept(","):
                self._expect("}")
                break
        return Expr("map", operands=tuple(operands))

    def _name(self, name: str) -> Expr:
        if name in _LITERALS:
            kind, value = _LITERALS[name]
            return Expr("literal", kind, value=value)
        if name in _RESERVED:
            raise CelError(f'"{name}" is a reserved word')
        if name == "optional" and self._has_optionals and self._accept("."):
            name = f"optional.{self._next()[1]}"
            self._expect("(")
        elif not self._accept("("):
            return Expr("name", name)
        arguments = self._arguments(")")
        if name != "has" or len(arguments) != 1:
            return Expr("call", name, arguments)
        if arguments[0].kind != "field":
            raise CelError("has() requires a field, as in has(disk.serial)")
        return Expr("has", operands=arguments)
