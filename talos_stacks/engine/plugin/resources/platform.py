"""The resources that a foundation and a platform's boot images need.

Guard blocks deleting a foundation while a cluster uses its network. A Password is stored before it is used, so an
interrupted update reuses it.
"""

import secrets
import string
from functools import partial

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle import foundation_guard as guard_spec
from talos_stacks.lifecycle.images import spec as images_spec
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.inputs import check_inputs


class GuardResource(Resource):
    """Holds a foundation's network and gateway. It depends on the whole foundation, so it is deleted first."""

    failures = staticmethod(guard_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report a network or gateway that was added, replaced or removed."""
        return difference(guard_spec.changed(state, inputs))

    async def delete(self, state: Values, call: Call) -> None:
        """Fail if a cluster has addresses in the network."""
        from talos_stacks.platforms.scaleway.network_users import require_unused_network

        await require_unused_network(state["network"], call.keys)


_LENGTH = 32
_SPECIAL = "!*"
"""Special characters that need no escaping in a URL."""
_SETS = (string.ascii_lowercase, string.ascii_uppercase, string.digits, _SPECIAL)
"""Scaleway requires one character of each class in a database password."""


class PasswordResource(Resource):
    """A random password in the ``value`` output, which changes with the ``version`` input."""

    failures = staticmethod(partial(check_inputs, kinds={"version": int}, resource="Password"))

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report a change if the version differs."""
        return difference(["version"] if state.get("version") != inputs.get("version") else [])

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Generate a new password."""
        return {"value": new_password()}


def new_password() -> str:
    """Return a random password with a character of each class."""
    rest = string.ascii_letters + string.digits
    characters = [secrets.choice(alphabet) for alphabet in (*_SETS, *[rest] * (_LENGTH - len(_SETS)))]
    secrets.SystemRandom().shuffle(characters)
    return "".join(characters)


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
