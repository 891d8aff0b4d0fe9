"""Unknown values, as Pulumi sends them to the provider."""

from google.protobuf.struct_pb2 import Struct
from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.runtime import rpc

from talos_stacks.engine.plugin.server import plain
from talos_stacks.lifecycle.inputs import UNKNOWN


def test_unknown_values_are_recognized_only_where_that_hides_no_step():
    sent = Struct()
    sent.update(
        {
            "machineUrn": rpc.UNKNOWN,
            "manifests": rpc.UNKNOWN,
            "nodes": [dict.fromkeys(("address", "images", "other"), rpc.UNKNOWN)],
        }
    )
    assert plain(PropertyValue.unmarshal_map(sent)) == {
        "machineUrn": UNKNOWN,
        "manifests": UNKNOWN,
        "nodes": [{"address": UNKNOWN, "images": UNKNOWN, "other": rpc.UNKNOWN}],
    }
