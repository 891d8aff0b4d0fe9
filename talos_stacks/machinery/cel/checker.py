"""Check a CEL expression's syntax, identifiers and result type. The expression is never evaluated.

A type is a name followed by its parameters: ``("list", ("string",))``. In an overload, a capital letter is a type
parameter. A number is a type variable that is not inferred yet, such as the element type of an empty list.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache, reduce
from itertools import count

from talos_stacks.machinery.cel.parser import OPTIONAL_MACROS, CelError, Expr, parse
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.releases import talos_features
from talos_stacks.machinery.releases.versions import Release

# The protobuf messages of Talos resources. Each maps a type to the names of the fields that have it.
_MESSAGES = {
    "disk": {
        "uint": "size io_size sector_size",
        "bool": "readonly rotational cdrom",
        "string": "model serial modalias wwid bus_path sub_system transport dev_path pretty_size uuid firmware_version "
        "device_mapper_name device_mapper_uuid device_mapper_kind",
        "list(string)": "secondary_disks symlinks",
    },
    "volume": {
        "uint": "size sector_size io_size block_size filesystem_block_size probed_size partition_index offset",
        "string": "name uuid label partition_uuid partition_type partition_label type device_path parent dev_path "
        "parent_dev_path pretty_size",
    },
    "link": {
        "uint": "index link_index flags mtu master_index",
        "int": "speed_megabits type operational_state port duplex",
        "bytes": "hardware_addr broadcast_addr permanent_addr",
        "bool": "link_state",
        "string": "queue_disc kind slave_kind bus_path pciid driver driver_version firmware_version product_id "
        "vendor_id product vendor alias",
        "list(string)": "alt_names",
        "vlan": "vlan",
        "bridge": "bridge_master",
        "bond": "bond_master",
        "wireguard": "wireguard",
        "vrf": "vrf_master",
        "veth": "veth",
        "macvlan": "mac_vlan",
        "vxlan": "vxlan",
    },
    "macvlan": {"int": "mode"},
    "vxlan": {"uint": "id port", "address": "local group", "bool": "learning"},
    "vlan": {"uint": "vid", "int": "protocol"},
    "vrf": {"int": "table"},
    "veth": {"string": "peer_name"},
    "bridge": {"stp": "stp", "bridge_vlan": "vlan"},
    "stp": {"bool": "enabled"},
    "bridge_vlan": {"bool": "filtering_enabled"},
    "bond": {
        "int": "mode hash_policy lacp_rate arp_validate arp_all_targets primary_reselect fail_over_mac ad_select "
        "adlacp_active",
        "uint": "primary_index mii_mon up_delay down_delay arp_interval resend_igmp min_links lp_interval "
        "packets_per_slave num_peer_notif tlb_dynamic_lb all_slaves_active ad_actor_sys_prio ad_user_port_key "
        "peer_notify_delay missed_max",
        "bool": "use_carrier",
        "string": "primary",
        "list(address)": "arpip_targets nsip6_targets",
    },
    "wireguard": {"string": "private_key public_key", "int": "listen_port firewall_mark", "list(peer)": "peers"},
    "peer": {
        "string": "public_key preshared_key endpoint",
        "bool": "preshared_key_configured",
        "duration": "persistent_keepalive_interval",
        "list(address)": "allowed_ips",
    },
    "address": {},
    "cpu": {
        "string": "driver governor energy_performance_preference core_type",
        "uint": "cpu_info_min_frequency_khz cpu_info_max_frequency_khz base_frequency_khz cpu_capacity "
        "scaling_min_frequency_khz scaling_max_frequency_khz",
        "list(uint)": "affected_cp_us related_cp_us",
        "list(string)": "available_governors available_ep_ps",
    },
}
# The fields that only some releases have.
_OPTIONAL_FIELDS = {
    ("link", "vrf_master"): talos_features.has_vrf_master_field,
    ("link", "veth"): talos_features.has_veth_field,
    ("disk", "firmware_version"): talos_features.has_firmware_version_field,
    **{("disk", f"device_mapper_{name}"): talos_features.has_device_mapper_fields for name in ("name", "uuid", "kind")},
    ("link", "mac_vlan"): talos_features.has_virtual_link_fields,
    ("link", "vxlan"): talos_features.has_virtual_link_fields,
    ("bond", "primary"): talos_features.has_bond_primary,
    ("peer", "preshared_key_configured"): talos_features.has_preshared_key_flag,
}

# The overloads of each operator and function. A leading dot marks a method, whose receiver is the first argument.
_FUNCTIONS = """
!: (bool) bool
-: (int) int, (double) double
&& ||: (bool, bool) bool
?: (bool, A, A) A
== !=: (A, A) bool
< <= > >=: (bool, bool) bool, (int, int) bool, (uint, uint) bool, (double, double) bool, (string, string) bool, \
(bytes, bytes) bool, (timestamp, timestamp) bool, (duration, duration) bool
in: (A, list(A)) bool, (A, map(A, B)) bool
+: (int, int) int, (uint, uint) uint, (double, double) double, (string, string) string, (bytes, bytes) bytes, \
(list(A), list(A)) list(A), (duration, duration) duration, (duration, timestamp) timestamp, \
(timestamp, duration) timestamp
--: (int, int) int, (uint, uint) uint, (double, double) double, (duration, duration) duration, \
(timestamp, timestamp) duration, (timestamp, duration) timestamp
* /: (int, int) int, (uint, uint) uint, (double, double) double
%: (int, int) int, (uint, uint) uint
[]: (list(A), int) A, (map(A, B), A) B
bool: (bool) bool, (string) bool
bytes: (bytes) bytes, (string) bytes
double: (double) double, (int) double, (uint) double, (string) double
duration: (duration) duration, (int) duration, (string) duration
dyn: (A) dyn
int: (int) int, (double) int, (duration) int, (string) int, (timestamp) int, (uint) int
string: (string) string, (bool) string, (bytes) string, (double) string, (duration) string, (int) string, \
(timestamp) string, (uint) string
timestamp: (timestamp) timestamp, (int) timestamp, (string) timestamp
type: (A) type(A)
uint: (uint) uint, (double) uint, (int) uint, (string) uint
size .size: (string) int, (bytes) int, (list(A)) int, (map(A, B)) int
matches .matches .contains .endsWith .startsWith: (string, string) bool
.getDate .getDayOfMonth .getDayOfWeek .getDayOfYear .getFullYear .getMonth: (timestamp) int, (timestamp, string) int
.getHours .getMilliseconds .getMinutes .getSeconds: (timestamp) int, (timestamp, string) int, (duration) int
"""
_OPTIONAL = """
[?]: (list(A), int) optional(A), (map(A, B), A) optional(B), (optional(list(A)), int) optional(A), \
(optional(map(A, B)), A) optional(B)
[]: (optional(list(A)), int) optional(A), (optional(map(A, B)), A) optional(B)
optional.of optional.ofNonZeroValue: (A) optional(A)
optional.none: () optional(A)
.hasValue: (optional(A)) bool
.value: (optional(A)) A
.or: (optional(A), optional(A)) optional(A)
.orValue: (optional(A), A) A
optional.unwrap .unwrapOpt: (list(optional(A))) list(A)
.first .last: (list(A)) optional(A)
"""
_GLOB = "glob: (string, string) bool\n"
_UNITS = {"uint": "KiB MiB GiB TiB PiB EiB kB MB GB TB PB EB"}
_CLASSES = {"int": "Besteffort Burstable Guaranteed Podruntime System"}

type Type = tuple[str | Type, ...]
type Overload = tuple[tuple[Type, ...], Type]
DYN: Type = ("dyn",)
BOOL: Type = ("bool",)
_NULLABLE = frozenset(("null", "dyn", "optional", "duration", "timestamp", *_MESSAGES))
_TOKEN = re.compile(r"\w+|[(),]")


_TYPES = frozenset(("bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"))
_MAX_QUOTE = 300  # characters
_MAX_TYPE = 200
"""Characters of a macro's type. Each macro in a chain can double it."""


@dataclass(frozen=True, eq=False)
class Context:
    """A CEL environment: variables, functions and the required result type. ``optional`` enables the ``?`` syntax."""

    names: tuple[Mapping[str, str], ...]
    functions: str = _FUNCTIONS
    result: str = "bool"
    optional: bool = False


_PRESSURE = [f"memory_{kind}_{span}" for kind in ("some", "full") for span in ("avg10", "avg60", "avg300", "total")]
_USAGE = ["memory_current", "memory_peak", "memory_max"]
DISK = Context(({"disk": "disk", "bool": "system_disk"}, _UNITS), _FUNCTIONS + _GLOB)
VOLUME = Context(({"volume": "volume", "disk": "disk"}, _UNITS))
VOLUME_ON_DISK = Context(
    (*VOLUME.names, {"bool": "system_disk", "optional(bool)": "boot_disk"}), _FUNCTIONS + _OPTIONAL, optional=True
)
CPU = Context(({"cpu": "cpu"},), _FUNCTIONS + _GLOB)
MEMBER = Context(
    ({"volume": "volume", "disk": "disk", "string": "volume_id", "bool": "system_disk"}, _UNITS), _FUNCTIONS + _GLOB
)
LINK = Context(({"link": "link"},), f"{_FUNCTIONS}{_GLOB}mac: (bytes) string\n")
OOM_TRIGGER = Context(
    (
        {
            "double": " ".join(f"{base} d_{base}" for base in _PRESSURE),
            "map(int, double)": " ".join(f"qos_{base} d_qos_{base}" for base in (*_PRESSURE, *_USAGE)),
            "duration": "time_since_trigger",
        },
        _UNITS,
        _CLASSES,
    ),
    f"{_FUNCTIONS}{_OPTIONAL}multiply_qos_vectors: (map(dyn, double), map(dyn, double)) double\n",
    optional=True,
)
OOM_RANKING = Context(
    ({"optional(uint)": " ".join(_USAGE), "string": "path", "int": "class"}, _UNITS, _CLASSES),
    _FUNCTIONS + _OPTIONAL,
    "double",
    optional=True,
)


@lru_cache(maxsize=1024)
def _parse_type(text: str) -> Type:
    """Parse a type such as ``map(int, list(A))``."""
    parsed, _ = _parse(_TOKEN.findall(text), 0)
    return parsed


def _parse(tokens: list[str], position: int) -> tuple[Type, int]:
    name, position = tokens[position], position + 1
    parts: list[Type] = []
    if tokens[position : position + 1] == ["("]:
        while tokens[position] != ")":
            part, position = _parse(tokens, position + 1)
            parts.append(part)
        position += 1
    return (name, *parts), position


def _format_type(kind: Type) -> str:
    if _is_type_variable(kind):
        return "dyn"
    inner = ", ".join(map(_format_type, _parameters(kind)))
    return f"{kind[0]}({inner})" if inner else str(kind[0])


@cache
def _variables_of(context: Context) -> Mapping[str, Type]:
    return {
        name: _parse_type(kind) for group in context.names for kind, names in group.items() for name in names.split()
    }


@cache
def _fields_of(message: str) -> Mapping[str, Type]:
    return {name: _parse_type(kind) for kind, names in _MESSAGES[message].items() for name in names.split()}


@cache
def _overloads_of(context: Context) -> Mapping[str, Sequence[Overload]]:
    overloads: dict[str, list[Overload]] = {}
    for row in context.functions.strip().splitlines():
        names, _, signatures = row.partition(": ")
        for signature in re.split(r", (?=\()", signatures):
            for name in names.split():
                overloads.setdefault(name, []).append(_signature(signature))
    return overloads


def _signature(text: str) -> Overload:
    arguments, position = _parse(["x", *_TOKEN.findall(text)], 0) if not text.startswith("()") else (("x",), 3)
    rest = _TOKEN.findall(text)[position - 1 :]
    return tuple(_parameters(arguments)), _parse(rest, 0)[0]


class TypeInference:
    """The type inference state for one expression."""

    def __init__(self, context: Context, release: Release) -> None:
        self._context = context
        self._release = release
        self._bindings: dict[Type, Type] = {}
        self._numbers = count()

    def new_variable(self) -> Type:
        return (str(next(self._numbers)),)

    def resolve(self, kind: Type) -> Type:
        """Return a type with all inferred type variables substituted."""
        if kind in self._bindings:
            return self.resolve(self._bindings[kind])
        return (kind[0], *(self.resolve(part) for part in kind[1:] if not isinstance(part, str)))

    def call(self, name: str, arguments: Sequence[Type]) -> Type:
        """Return the result type of an operator or function. Raises ValueError if no overload matches."""
        overloads = _overloads_of(self._context).get(name)
        if overloads is None:
            raise ValueError(f"unknown function {name.removeprefix('.')}")
        result_type: Type | None = None
        for parameters, result in overloads:
            saved_bindings = dict(self._bindings)
            type_parameters: dict[str, Type] = {}
            if len(parameters) == len(arguments) and all(
                self.unify(argument, self._instantiate(kind, type_parameters))
                for kind, argument in zip(parameters, arguments, strict=True)
            ):
                candidate = self.resolve(self._instantiate(result, type_parameters))
                result_type = candidate if result_type in (None, candidate) else DYN
            else:
                self._bindings = saved_bindings
        if result_type is None:
            raise ValueError(
                _no_overload_message(name, [_format_type(self.resolve(argument)) for argument in arguments])
            )
        return result_type

    def _instantiate(self, kind: Type, type_parameters: dict[str, Type]) -> Type:
        name = kind[0]
        if isinstance(name, str) and len(name) == 1 and name.isupper():
            return type_parameters.setdefault(name, self.new_variable())
        return (name, *(self._instantiate(part, type_parameters) for part in kind[1:] if not isinstance(part, str)))

    def unify(self, left: Type, right: Type) -> bool:
        """Return whether two types are compatible, and bind their type variables accordingly."""
        left, right = self._bindings.get(left, left), self._bindings.get(right, right)
        if left == right:
            return True
        for kind, other in ((right, left), (left, right)):
            if _is_type_variable(kind):
                self._bindings[kind] = other
                return True
        if "dyn" in (left[0], right[0]):
            return True
        if "null" in (left[0], right[0]):
            return {left[0], right[0]} <= _NULLABLE
        if left[0] != right[0] or len(left) != len(right):
            return False
        return left[0] == "type" or all(map(self.unify, _parameters(left), _parameters(right), strict=False))

    def common_type(self, kinds: Sequence[Type]) -> Type:
        """Return the common type of the elements of a list or map literal."""
        common = self.new_variable() if not kinds else kinds[0]
        for kind in kinds[1:]:
            common = (
                (common if common[0] == "dyn" else kind if kind[0] == "dyn" else common)
                if self.unify(common, kind)
                else DYN
            )
        return self.resolve(common)

    def field_type(self, target: Type, name: str) -> Type:
        """Return the type of a field. Raises ValueError if the field does not exist."""
        target = self.resolve(target)
        if target[0] == "optional":
            inner = self.field_type(next(_parameters(target)), name)
            return inner if inner[0] == "optional" else ("optional", inner)
        if isinstance(target[0], str) and target[0] in _MESSAGES:
            is_present = _OPTIONAL_FIELDS.get((target[0], name))
            if name not in _fields_of(target[0]) or (is_present and not is_present(self._release)):
                raise ValueError(f"{target[0]} has no field {name}")
            return _fields_of(target[0])[name]
        if target[0] == "map":
            return list(_parameters(target))[1]
        if target[0] == "dyn" or _is_type_variable(target):
            return DYN
        raise ValueError(f"{_format_type(target)} has no field {name}")

    def iteration_type(self, target: Type) -> Type:
        """Return the type of a macro's iteration variable. Raises ValueError if the target is not iterable."""
        target = self.resolve(target)
        if target[0] in ("list", "map"):
            return next(_parameters(target))
        if target[0] == "dyn" or _is_type_variable(target):
            return DYN
        raise ValueError(f"{_format_type(target)} is not iterable")


def _is_type_variable(kind: Type) -> bool:
    return isinstance(kind[0], str) and kind[0].isdecimal()


def _parameters(kind: Type) -> Iterator[Type]:
    return (part for part in kind[1:] if not isinstance(part, str))


def _no_overload_message(name: str, arguments: list[str]) -> str:
    symbol = {"--": "-"}.get(name, name)
    if name == "?":
        return f"invalid conditional: {arguments[0]} ? {arguments[1]} : {arguments[2]}"
    if name.startswith("["):
        return f"{arguments[0]} cannot be indexed by {arguments[1]}"
    if name.startswith("."):
        return f"{arguments[0]} has no method {name[1:]}({', '.join(arguments[1:])})"
    if name.isalpha() and name != "in":
        return f"{name} does not accept ({', '.join(arguments)})"
    terms = [arguments[0], symbol, arguments[1]] if len(arguments) > 1 else [symbol, *arguments]
    return f"{' '.join(terms)} is not defined"


@lru_cache(maxsize=256)
def expression_problem(text: str, context: Context, release: Release = DEFAULT_RELEASE) -> str:
    """Return why Talos would reject an expression or which limit it exceeds, or an empty string."""
    types, quote = TypeInference(context, release), text.strip()
    if len(quote) > _MAX_QUOTE:
        quote = f"{quote[:_MAX_QUOTE]}..."
    try:
        result = types.resolve(_infer(parse(text, has_optionals=context.optional), _variables_of(context), types))
    except (CelError, ValueError) as error:
        return f"{error} in: {quote}"
    if result != (context.result,):
        return f"the expression must return {context.result}, not {_format_type(result)}: {quote}"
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
    if len(_format_type(target)) > _MAX_TYPE:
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
