"""A password as a resource: it is on record before anybody has it, so a run that was killed goes on with the same."""

import secrets
import string
from functools import partial

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.provider.inputs import mistakes
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference

_LENGTH = 32
_SPECIAL = "!*"
"""They mean nothing in a URL."""
_SETS = (string.ascii_lowercase, string.ascii_uppercase, string.digits, _SPECIAL)
"""Scaleway wants one of each in the password of a database."""


class PasswordResource(Resource):
    """The password of the version that is wanted, as ``value``."""

    failures = staticmethod(partial(mistakes, kinds={"version": int}, resource="Password"))

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Make another one for another version."""
        return difference(["version"] if state.get("version") != inputs.get("version") else [])

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Make one."""
        return {"value": new_password()}


def new_password() -> str:
    """Return a new one."""
    rest = string.ascii_letters + string.digits
    found = [secrets.choice(each) for each in (*_SETS, *[rest] * (_LENGTH - len(_SETS)))]
    secrets.SystemRandom().shuffle(found)
    return "".join(found)
