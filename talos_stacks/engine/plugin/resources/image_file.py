"""The ImageFile resource, a boot image in a bucket."""

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.images import spec as images_spec
from talos_stacks.lifecycle.images.spec import ImageFile


class ImageFileResource(Resource):
    """A completely uploaded image. It is never updated, because a different image has a different key."""

    failures = staticmethod(images_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace the file if its location changes."""
        return difference(images_spec.changed_location(state, inputs), PropertyDiffKind.UPDATE_REPLACE)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Upload the image, unless the bucket already has it."""
        from talos_stacks.lifecycle.images.upload import upload

        return {"checksum": await upload(ImageFile.of(inputs), call.keys, call.report)}

    async def delete(self, state: Values, call: Call) -> None:
        """Delete the image from the bucket."""
        from talos_stacks.lifecycle.images.upload import remove

        await remove(ImageFile.of(state), call.keys)
