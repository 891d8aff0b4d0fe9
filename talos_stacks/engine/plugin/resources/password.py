"""The Password resource. The password is stored before it is used, so an interrupted update reuses it."""

import secrets
import string
from functools import partial

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.inputs import check_inputs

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
