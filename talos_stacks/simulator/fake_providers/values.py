"""Convert property values between Pulumi's wire format and plain Python values.

Pulumi sends protobuf structs in which signatures mark secrets, unknown values and references. Here, a value is a plain
``str``, ``bool``, ``int``, ``float``, ``None``, ``list`` or ``dict``, or ``UNKNOWN``. Decoding drops the secret marks:
like the bridged providers, the fakes respond with ``acceptSecrets: false``, so Pulumi tracks secret inputs itself. The
schema determines which outputs are secret.
"""

import unicodedata
from collections.abc import Mapping
from functools import partial
from typing import Any, Final, override

from google.protobuf.struct_pb2 import Struct
from google.protobuf.struct_pb2 import Value as Wire

from talos_stacks.core.trees import map_strings, walk

Value = Any
Properties = dict[str, Value]

_INTERNAL_KEYS = frozenset({"id", "__meta"})
_UNKNOWN_ON_WIRE: Final = "04da6b54-80e4-46f7-96ec-b56ff0331ba9"
_SIGNATURE: Final = "4dabf18193072939515e22adb298388d"
_SECRET: Final = "1b47061264138c4ac30d75fd1eb44270"  # noqa: S105 - a signature of the wire format
_OUTPUT: Final = "d0e6a833031e9bbcd3f4e8bde6ca49a4"


class Unknown:
    """The placeholder for a value that is not known during a preview."""

    @override
    def __repr__(self) -> str:
        return "UNKNOWN"


UNKNOWN: Final = Unknown()


class Secret:
    """An outgoing value that Pulumi must encrypt."""

    __slots__ = ("value",)

    def __init__(self, value: Value) -> None:
        self.value = value

    @override
    def __repr__(self) -> str:
        """Never show the value."""
        return "Secret(...)"


def decode(struct: Struct) -> Properties:
    """Convert a protobuf struct to plain values. Secret marks are dropped, and whole numbers become ``int``."""
    return {key: _decode(value) for key, value in struct.fields.items()}


def _decode(value: Wire) -> Value:
    kind = value.WhichOneof("kind")
    if kind == "string_value":
        text = value.string_value
        return UNKNOWN if text == _UNKNOWN_ON_WIRE else text
    if kind == "struct_value":
        return _decode_object(value.struct_value)
    if kind == "list_value":
        return [_decode(item) for item in value.list_value.values]
    if kind == "number_value":
        number = value.number_value
        return int(number) if number.is_integer() else number
    if kind == "bool_value":
        return value.bool_value
    return None


def _decode_object(struct: Struct) -> Value:
    fields = struct.fields
    if _SIGNATURE not in fields:
        return {key: _decode(item) for key, item in fields.items()}
    signature = fields[_SIGNATURE].string_value
    if signature == _SECRET:
        return _decode(fields["value"])
    if signature == _OUTPUT:
        return _decode(fields["value"]) if "value" in fields else UNKNOWN
    raise ValueError("assets, archives and resource references are not supported as inputs")


def encode(properties: Mapping[str, Value]) -> Struct:
    """Convert plain values to a protobuf struct, with Pulumi's signatures for ``UNKNOWN`` and ``Secret``."""
    struct = Struct()
    struct.update(_with_signatures(properties))
    return struct


def _with_signatures(value: Value) -> Value:
    if isinstance(value, Secret):
        return {_SIGNATURE: _SECRET, "value": _with_signatures(value.value)}
    if isinstance(value, Mapping):
        return {key: _with_signatures(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_with_signatures(item) for item in value]
    return _UNKNOWN_ON_WIRE if value is UNKNOWN else value


def has_unknown(value: Value) -> bool:
    return any(item is UNKNOWN for _, item in walk(value))


def normalized(value: Value) -> Value:
    """Return a value with its strings in Unicode form NFC, as Terraform's value library makes them."""
    return map_strings(partial(unicodedata.normalize, "NFC"), value)


def without_nulls(value: Value) -> Value:
    """Remove null properties recursively. Providers treat null and missing alike."""
    if isinstance(value, Mapping):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [without_nulls(item) for item in value]
    return value


def changed_properties(state: Mapping[str, Value], planned: Mapping[str, Value]) -> list[str]:
    """Return the sorted names of the properties that differ. A null property equals a missing one."""
    names = sorted((state.keys() | planned.keys()) - _INTERNAL_KEYS)
    return [name for name in names if state.get(name) != planned.get(name)]
