"""Selectors are evaluated with the types, constants and functions that Talos gives them."""

import pytest

from talos_stacks.machinery.cel.evaluate import evaluate

DISK = {"size": 4 << 30, "serial": "S[1]", "rotational": False, "symlinks": ["/dev/disk/by-id/a"]}
LINK = {"hardware_addr": bytes.fromhex("0200000000aa"), "type": 1, "vlan": {"vid": 7}}


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("disk.size > 3u * GiB && disk.size <= 4u * GiB && !system_disk", True),
        ("disk.size <= 4u * GB", False),
        ("'/dev/disk/by-id/a' in disk.symlinks && !disk.rotational", True),
        ("disk.symlinks.exists(s, s.endsWith('/b'))", False),
        ('glob("S[*", disk.serial)', True),
        ('glob("S?1]", disk.serial)', False),
        ('mac(link.hardware_addr) == "02:00:00:00:00:aa" && link.type == 1 && link.vlan.vid == 7u', True),
        ("system_disk", False),
        ("'/dev/disk/by-id/b' in disk.symlinks", False),
        ("true", True),
        (r"disk.serial.matches(r'^S\[\d') && !disk.serial.matches('^[[:digit:]]')", True),
        (r"disk.serial == '\X53\1331\u005d' && link.hardware_addr == b'\x02\000\000\000\000\xaa'", True),
        ("disk.rotational ? link.duplex == 1 : disk.size / GiB % 3u == 1u", True),
        ("disk.symlinks.all(s, size(s) > 99) || disk.symlinks[0] == ''", False),
        ("disk.symlinks.filter(s, s != '').exists_one(s, true)", True),
        ("disk.size > 1u == true", True),
    ],
)
def test_selector_is_evaluated(expression, expected):
    assert evaluate(expression, disk=DISK, link=LINK, system_disk=False) is expected


@pytest.mark.parametrize("expression", ["link.duplex == 1", "glob('a', link.duplex)", "link.type ==", "link.type"])
def test_selector_that_cannot_be_evaluated_is_unknown_and_not_a_miss(expression):
    assert evaluate(expression, link=LINK) is None


def test_selector_with_too_many_steps_is_unknown():
    assert evaluate(f"{list(range(200))}.all(x, " * 4 + "true))))") is None
