"""Valid and invalid CEL expressions. Each was verified against Talos's own checker."""

import pytest

from talos_stacks.machinery.cel.checker import DISK, LINK, OOM_RANKING, OOM_TRIGGER, VOLUME, Context, expression_problem

VALID = [
    (DISK, "disk.size > 100u * GB && !system_disk"),
    (DISK, "disk.transport == 'nvme' || disk.bus_path == \"/pci/*\""),
    (DISK, 'glob("a*", disk.model)'),
    (DISK, 'disk.model.startsWith("a") && disk.serial.matches("^a")'),
    (DISK, '"a" in disk.symlinks'),
    (DISK, 'disk.symlinks.exists(s, s.startsWith("/dev"))'),
    (DISK, "disk.size > 1u ? true : false"),
    (DISK, "disk.size in [1u, 2u]"),
    (DISK, "disk.serial.size() > 3 && has(disk.serial)"),
    (DISK, "disk.size > 100u*GB // a comment"),
    (DISK, "int(disk.size) > 5"),
    (DISK, "dyn(disk.size) > 1"),
    (DISK, 'disk.model == "a" + "b"'),
    (DISK, 'disk.symlinks[0] == "https://a"'),
    (DISK, "{'a': 1}['a'] == 1"),
    (DISK, "type(disk.size) == uint"),
    (VOLUME, 'volume.partition_label == "a" && disk.size > 1u'),
    (LINK, 'glob("00:1a:2b:*", mac(link.permanent_addr))'),
    (LINK, "link.mtu > 1500u"),
    (OOM_TRIGGER, 'memory_full_avg10 > 12.0 && time_since_trigger > duration("10s")'),
    (OOM_TRIGGER, "multiply_qos_vectors(d_qos_memory_full_avg10, {System: 8.0, Podruntime: 4.0}) > 3.0"),
    (DISK, "[[1]].map(x, x.map(y, y + 1)) == [[2]] && disk.symlinks.filter(x, x != '').size() > 0"),
    (DISK, "[1, 'a'] == [1] && {}.size() == 0 && disk == null && type(disk.size) == uint"),
    (LINK, "link.vlan.vid == 1u || link.bond_master == null"),
    (OOM_TRIGGER, "timestamp('2024-01-01T00:00:00Z') + duration('1s') > timestamp(0) && time_since_trigger == null"),
    (OOM_RANKING, "memory_max.optMap(x, double(x)).orValue(1.0)"),
    (OOM_RANKING, "memory_max.hasValue() ? 0.0 : {Besteffort: 1.0}[class] * double(memory_current.orValue(0u))"),
]
INVALID = [
    (DISK, "disk.size > 100", "uint > int is not defined"),
    (DISK, "disk.size == 1.0", "uint == double"),
    (DISK, "disk.foo == 'a'", "disk has no field foo"),
    (DISK, "foo", 'unknown identifier "foo"'),
    (DISK, "disk.size", "must return bool, not uint"),
    (DISK, "disk", "must return bool, not disk"),
    (DISK, "!disk.size", "! uint is not defined"),
    (DISK, "-disk.size > 1u", "- uint is not defined"),
    (DISK, "(disk.size > 1u", 'expected ")" before end of expression'),
    (DISK, "disk.size > 1u)", 'unexpected ")"'),
    (DISK, "disk.size > 1u &&", "unexpected end of expression"),
    (DISK, "disk.size > 1u and true", 'unexpected "and"'),
    (DISK, "disk.transport = 'nvme'", "invalid token"),
    (DISK, "glob(disk.model)", "glob does not accept (string)"),
    (DISK, "disk.serial.matches(1)", "string has no method matches(int)"),
    (DISK, "disk.model.lowerAscii() == 'a'", "unknown function lowerAscii"),
    (DISK, "disk['size'] > 1u", "disk cannot be indexed"),
    (DISK, "disk.symlinks.filter(x, x > 1).size() > 0", "string > int"),
    (DISK, "disk.size > 1u ? 1 : 'a'", "invalid conditional: bool ? int : string"),
    (DISK, "disk.size ? true : false", "invalid conditional: uint ?"),
    (DISK, "disk..size", 'expected a field name after "."'),
    (LINK, "disk.size > 1u", 'unknown identifier "disk"'),
    (OOM_RANKING, "1", "must return double"),
    (DISK, "dyn(true)", "must return bool, not dyn"),
    (DISK, "type(1)", "must return bool, not type"),
    (DISK, "has(true)", "has() requires a field"),
    (DISK, "disk.symlinks[0u] == 'a'", "list(string) cannot be indexed by uint"),
    (DISK, "disk.symlinks.all(x, x)", "! string is not defined"),
    (DISK, "disk.serial == null", "string == null is not defined"),
    (DISK, "9223372036854775808 == 1", "is too large"),
    (DISK, "'\\q' == 'a'", "invalid escape sequence"),
    (DISK, "disk.?size.orValue(1u) == 1u", "optional syntax (?) is not supported here"),
    (LINK, "link.vlan.vlan_id == 1u", "vlan has no field vlan_id"),
]
BEYOND_LIMITS = [
    ("true || " * 2000 + "true", "longer than 10,000 characters"),
    ("size([" * 99 + "1" + "])" * 99, "the limit is 50 levels"),
    ("1 + " * 2000 + "1 > 0", "the limit is 50 levels"),
    ("[1].all(x, " * 5 + "true)))))", "more than 4 loops"),
    ("[1]" + ".map(x, {x: x})" * 40 + " == []", "nested too deeply"),
]


@pytest.mark.parametrize(("text", "message"), BEYOND_LIMITS, ids=lambda text: text[:12])
def test_expression_beyond_our_own_limits_gets_a_short_error(text: str, message: str) -> None:
    problem = expression_problem(text, DISK)
    assert message in problem and len(problem) < 400


@pytest.mark.parametrize(("context", "text"), VALID)
def test_valid_expression_is_accepted(context: Context, text: str) -> None:
    assert expression_problem(text, context) == ""


@pytest.mark.parametrize(("context", "text", "message"), INVALID)
def test_invalid_expression_is_rejected_with_reason(context: Context, text: str, message: str) -> None:
    assert message in expression_problem(text, context)
