"""The pretended Scaleway: who may ask, and where things are made."""

import re
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud
from talos_stacks.simulator.fake_providers.machines import Machines
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import existing
from talos_stacks.simulator.fake_providers.scaleway.storage import S3, Storage
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

LIMITS = "LAB_SCALEWAY_LIMITS"
_UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_FORMS = {
    "accessKey": r"SCW[A-Z0-9]{17}",
    "secretKey": _UUID,
    "projectId": _UUID,
    "region": r"[a-z]{2}-[a-z]{3}",
    "zone": r"[a-z]{2}-[a-z]{3}-\d",
}


def check_configuration(given: Properties) -> list[Failure]:
    """Return what the real provider refuses: it looks at the form of everything, and asks nobody."""
    found = []
    for name, form in _FORMS.items():
        value = given.get(name)
        if value is None:
            found.append(Failure(name, f"{name}: is not given, so the shell or a profile decides"))
        elif value is not UNKNOWN and not re.fullmatch(form, str(value)):
            found.append(Failure(name, f"{name}: has not the form of one"))
    return found


class Cloud(cloud.Cloud):
    """One project."""

    name = "scaleway"
    limits = LIMITS

    def __init__(
        self,
        machines: Machines,
        store: Store | None = None,
        named: Callable[[], Mapping[str, Mapping[str, Any]]] = existing.named,
        storage: Storage | None = None,
    ) -> None:
        """Begin with what the stack file names; ``storage`` is the lab's own unless another is given."""
        super().__init__(machines, store, named)
        self._place: Properties = {}
        self.identified: dict[str, str] = {}
        """What the API knows the provider by."""
        self.storage = storage or S3()

    def configure(self, given: Properties) -> None:
        """Take the configuration; raises ``ProviderError`` for one that nothing can be done with."""
        if failures := check_configuration(given):
            raise ProviderError("; ".join(failure.reason for failure in failures))
        self._place = {name: given[name] for name in ("projectId", "region", "zone")}
        self.identified = {"x-auth-token": given["secretKey"]}
        self.storage.open(f"{given['accessKey']}@{given['projectId']}", given["secretKey"], given["region"])

    def places(self, schema: ResourceSchema) -> Properties:
        """Return project, and zone or region."""
        return {name: value for name, value in self._place.items() if name in schema.inputs}

    def authorize(self, place: Properties) -> None:
        """Refuse another project."""
        if not self._place:
            raise ProviderError("the provider is not configured: its keys are unknown")
        if place.get("projectId", self._place["projectId"]) != self._place["projectId"]:
            raise ProviderError(f"insufficient permissions in project {place['projectId']}")

    def identity(self, planned: Properties) -> str:
        """Return an id with its place before it."""
        return f"{planned.get('zone') or planned.get('region') or self._place['zone']}/{uuid.uuid4()}"
