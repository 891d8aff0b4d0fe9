"""Unknown values, as Pulumi sends them to the provider."""

from google.protobuf.struct_pb2 import Struct
from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.runtime import rpc

from talos_stacks.lifecycle.unknown import UNKNOWN
from talos_stacks.lifecycle_provider.values import plain


def test_unknown_address_images_and_machine_are_recognized_and_other_values_count_as_changed():
    sent = Struct()
    sent.update({"machineUrn": rpc.UNKNOWN, "nodes": [dict.fromkeys(("address", "images", "other"), rpc.UNKNOWN)]})
    assert plain(PropertyValue.unmarshal_map(sent)) == {
        "machineUrn": UNKNOWN,
        "nodes": [{"address": UNKNOWN, "images": UNKNOWN, "other": rpc.UNKNOWN}],
    }
