"""The file of a boot image in a bucket as a resource: create uploads it, delete takes it away."""

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.lifecycle.images import spec as image_file
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class ImageFileResource(Resource):
    """A file that is whole. It never changes: another image is another file."""

    failures = staticmethod(image_file.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Make it anew in another place."""
        return difference(image_file.moved(state, inputs), PropertyDiffKind.UPDATE_REPLACE)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Upload it, unless it is there."""
        from talos_stacks.lifecycle.images.upload import upload

        return {"checksum": await upload(ImageFile.of(inputs), call.keys, call.report)}

    async def delete(self, state: Values, call: Call) -> None:
        """Take it away."""
        from talos_stacks.lifecycle.images.upload import remove

        await remove(ImageFile.of(state), call.keys)
