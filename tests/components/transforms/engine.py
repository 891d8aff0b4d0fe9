"""The part of Pulumi's engine that calls transforms.

It follows ``RegisterResource`` in pkg/resource/deploy/source_eval.go of Pulumi 3.274.1 and 3.281.0. Like the mocks, it
sends no output values.
"""

import copy

from pulumi.runtime.proto import callback_pb2
from pulumi.runtime.proto.resource_pb2 import (
    RegisterResourceRequest,
    TransformRequest,
    TransformResourceOptions,
    TransformResponse,
)

from tests.components.callbacks import invoke

_FIELDS = {
    "additionalSecretOutputs": "additional_secret_outputs",
    "aliases": "aliases",
    "customTimeouts": "custom_timeouts",
    "deletedWith": "deleted_with",
    "hideDiffs": "hide_diff",
    "hooks": "hooks",
    "ignoreChanges": "ignore_changes",
    "importId": "import",
    "pluginChecksums": "plugin_checksums",
    "pluginDownloadURL": "plugin_download_url",
    "protect": "protect",
    "provider": "provider",
    "providers": "providers",
    "replace_with": "replace_with",
    "replacement_trigger": "replacement_trigger",
    "replaceOnChanges": "replace_on_changes",
    "retainOnDelete": "retain_on_delete",
    "version": "version",
}
"""The name of each field of a registration in the options of a transform."""


class Transforms:
    """The transforms of one program."""

    def __init__(self) -> None:
        self.of_stack: list[callback_pb2.Callback] = []
        self._inherited: dict[str, list[callback_pb2.Callback]] = {}

    def apply(self, request: RegisterResourceRequest, urn: str) -> None:
        """Change a registration in place: by its own transforms, then by its ancestors', and then by the stack's."""
        self._inherited[urn] = [*request.transforms, *self._inherited.get(request.parent, ())]
        callbacks = [*self._inherited[urn], *self.of_stack]
        if not callbacks:
            return
        options = TransformResourceOptions(depends_on=request.dependencies, **_renamed(request, _FIELDS))
        if request.deleteBeforeReplaceDefined:
            options.delete_before_replace = request.deleteBeforeReplace
        identity = {"type": request.type, "name": request.name, "custom": request.custom, "parent": request.parent}
        for callback in callbacks:
            call = TransformRequest(properties=request.object, options=options, **identity)
            response = TransformResponse.FromString(invoke(callback, call))
            if response.HasField("options"):
                options = response.options
            if response.HasField("properties"):
                request.object.CopyFrom(response.properties)
        for name in _FIELDS:
            request.ClearField(name)
        request.MergeFrom(RegisterResourceRequest(**_renamed(options, {new: old for old, new in _FIELDS.items()})))
        request.deleteBeforeReplaceDefined = options.HasField("delete_before_replace")
        request.deleteBeforeReplace = options.delete_before_replace
        if request.transforms:  # Pulumi takes new dependencies only from a resource that has transforms of its own.
            request.dependencies[:] = options.depends_on


def _renamed(message, names):
    return {names[field.name]: value for field, value in copy.deepcopy(message).ListFields() if field.name in names}
