"""The provider as the engine sees it."""

import asyncio
import json
from collections.abc import Coroutine
from functools import partial
from typing import Any, TypeVar

from pulumi.provider.experimental.provider import (
    CheckFailure,
    CheckRequest,
    CheckResponse,
    ConfigureRequest,
    ConfigureResponse,
    CreateRequest,
    CreateResponse,
    DeleteRequest,
    DiffRequest,
    DiffResponse,
    Provider,
    ReadRequest,
    ReadResponse,
    UpdateRequest,
    UpdateResponse,
)

from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.provider.log import Engine
from talos_stacks.lifecycle.provider.resources import resource_of
from talos_stacks.lifecycle.provider.resources.base import Call
from talos_stacks.lifecycle.provider.values import changed, plain

T = TypeVar("T")
_CREDENTIALS = ("ca", "crt", "key")
_KUBEADM = ("etcdCa", "etcdCaKey", "kubernetesCa", "kubernetesCaKey")
"""What opens the control planes of a kubeadm cluster, where one is taken over."""
_CLOUD = "cloud"
"""Where its machines may be servers, and who asks there."""
_WAYS = "ways"
"""What leads to machines that are not reached at their own addresses, as JSON."""

_KEYS = ("accessKey", "secretKey")
"""Those of a cloud, for its object storage and its API: another configuration, without an identity."""


class Plugin(Provider):
    """Owns the identity that machines are called with: its configuration, so that it is in the state once.

    Machines are asked by create, update and read. A preview compares with the state, and asks none.
    """

    def __init__(self, engine: Engine) -> None:
        """Serve without an identity until it is configured."""
        self._engine = engine
        self._credentials: dict[str, str] = {}
        self._keys: dict[str, str] = {}
        self._under_way: set[asyncio.Task[Any]] = set()

    async def check_config(self, request: CheckRequest) -> CheckResponse:
        """Take what the program gives."""
        return CheckResponse(request.new_inputs, [])

    async def diff_config(self, request: DiffRequest) -> DiffResponse:
        """Let the engine compare: the SDK sends ``changes=True`` on as the number of "no changes"."""
        return DiffResponse()

    async def configure(self, request: ConfigureRequest) -> ConfigureResponse:
        """Take the identity."""
        given = plain(request.args)
        self._keys = {name: given[name] for name in _KEYS if given.get(name)}
        self._credentials = {name: given[name] for name in (*_CREDENTIALS, *_KUBEADM, _CLOUD, _WAYS) if given.get(name)}
        return ConfigureResponse(supports_preview=True)

    async def check(self, request: CheckRequest) -> CheckResponse:
        """Refuse inputs that cannot be; ``Servicer`` gives them back."""
        found = resource_of(request.urn).failures(plain(request.new_inputs))
        return CheckResponse(None, [CheckFailure(*failure) for failure in found])

    async def diff(self, request: DiffRequest) -> DiffResponse:
        """Compare with what is on record or was seen by a refresh."""
        return resource_of(request.urn).diff(plain(request.old_state), plain(request.new_inputs))

    async def create(self, request: CreateRequest) -> CreateResponse:
        """Make what is wanted; its id is its name."""
        if request.preview:
            planned = resource_of(request.urn).planned({}, plain(request.properties))
            return CreateResponse(None, changed(request.properties, planned))
        made = resource_of(request.urn).create(plain(request.properties), self._call(request.urn))
        properties = changed(request.properties, await self._interruptible(made))
        return CreateResponse(request.urn.rpartition("::")[2], properties)

    async def update(self, request: UpdateRequest) -> UpdateResponse:
        """Change what is there to what is wanted."""
        state, inputs = plain(request.olds), plain(request.news)
        if request.preview:
            return UpdateResponse(changed(request.news, resource_of(request.urn).planned(state, inputs)))
        made = resource_of(request.urn).update(state, inputs, self._call(request.urn))
        return UpdateResponse(changed(request.news, await self._interruptible(made)))

    async def read(self, request: ReadRequest) -> ReadResponse:
        """Look what is there, with the settings of the last run."""
        outputs = plain(request.properties)
        state = outputs | plain(request.inputs) | {"outputs": outputs}
        seen = resource_of(request.urn).read(state, self._call(request.urn))
        properties = changed(request.properties, await self._interruptible(seen))
        return ReadResponse(request.resource_id, properties, dict(request.inputs))

    async def delete(self, request: DeleteRequest) -> None:
        """End it."""
        state = plain(request.properties)
        await self._interruptible(resource_of(request.urn).delete(state, self._call(request.urn)))

    async def cancel(self) -> None:
        """Stop what is under way: the engine was interrupted. The next run goes on where the machine is then."""
        for task in self._under_way:
            task.cancel()

    def _call(self, urn: str) -> Call:
        return Call(self._identity, partial(self._engine.say, urn), self._keys, self._credentials.get(_CLOUD, ""))

    def _identity(self) -> Any:
        from talos_stacks.clients.talos import Credentials
        from talos_stacks.clients.talos import address_map as ways
        from talos_stacks.clients.talos.kubeadm import Access

        missing = [name for name in _CREDENTIALS if name not in self._credentials]
        if missing:
            raise Refused(f"the provider's configuration lacks {', '.join(missing)}")
        ways.use(json.loads(self._credentials.get(_WAYS, "{}")))
        known = {name: value.encode() for name, value in self._credentials.items()}
        kubeadm = [known[name] for name in _KUBEADM if name in known]
        access = Access.of(*kubeadm) if kubeadm else None
        return Credentials(known["ca"], known["crt"], known["key"], kubeadm=access)

    async def _interruptible(self, work: Coroutine[Any, Any, T]) -> T:
        task = asyncio.create_task(work)
        self._under_way.add(task)
        try:
            return await task
        finally:
            self._under_way.discard(task)
