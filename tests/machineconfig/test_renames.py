"""A renamed document is shown by the values that differ."""

from typing import Any

from talos_stacks.machineconfig.diff import compare_for_display, format_change
from talos_stacks.machineconfig.paths import title_of
from talos_stacks.machineconfig.redaction import Redacted

Document = dict[str, Any]


def vlan(number: int, address: str = "10.5.0.11/24", **fields: Any) -> Document:
    link = {"name": f"eth1.{number}", "parent": "eth1", "vlanID": number}
    return {"kind": "VLANConfig", **link, "addresses": [{"address": address}], **fields}


def shown(old: list[Document], new: list[Document]) -> list[str]:
    sides = ({title_of(document): document for document in side} for side in (old, new))
    return [format_change(change) for change in compare_for_display(*sides)]


def test_each_new_vlan_id_is_one_change() -> None:
    assert shown([vlan(1), vlan(2, "10.6.0.11/24")], [vlan(3, "10.6.0.11/24"), vlan(4)]) == [
        "~ VLANConfig/eth1.3:vlanID: 2 -> 3",
        "~ VLANConfig/eth1.4:vlanID: 1 -> 4",
    ]


def test_value_that_is_removed_with_a_rename_is_shown_in_the_old_document() -> None:
    assert shown([vlan(1, mtu=9000)], [vlan(2)]) == [
        "- VLANConfig/eth1.1:mtu: 9000",
        "~ VLANConfig/eth1.2:vlanID: 1 -> 2",
    ]


def test_name_that_no_other_value_explains_is_shown_without_the_secrets() -> None:
    old, new = ({"kind": "RegistryAuthConfig", "name": name, "password": Redacted("hunter2")} for name in "ab")
    assert shown([old], [new]) == ["~ RegistryAuthConfig/b:name: a -> b"]


def test_unrelated_documents_are_removed_and_added() -> None:
    others = [vlan(2, "10.6.0.11/24"), vlan(1, kind="LinkConfig")]
    assert {line[0] for line in shown([vlan(1)], others)} == {"-", "+"}
