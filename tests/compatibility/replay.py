"""Preview a stack that a release has stored, in this process.

The program gets the stored state through its state migrations, and the stored outputs of each resource that it
registers. The lifecycle provider compares the inputs of its own resources. Any other resource counts as changed if one
of its inputs differs at all, which is stricter than its provider.
"""

import json
import re
from operator import ne
from unittest.mock import AsyncMock, patch

import yaml
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime import rpc
from pulumi.runtime.proto import resource_pb2
from talos_stacks.components.runtime.registry import current_program

from talos_stacks.core import tokens
from talos_stacks.engine.plugin.resources import RESOURCES
from talos_stacks.lifecycle.node import direct_route
from talos_stacks.simulator.fake_providers.values import decode, encode
from talos_stacks.state import reveal
from tests.components.callbacks import invoke
from tests.components.mocked import RecordingMonitor, run_program, standard_program
from tests.components.platforms.cloud_api import cloud_api
from tests.components.platforms.sites import SECRETS, Site
from tests.simulator.proxmox_api import proxmox_api

_CREDENTIALS = {
    "pulumi:providers:openstack": {"openstackSecret": "applicationCredentialSecret"},
    "pulumi:providers:proxmoxve": {"proxmoxApiToken": "apiToken"},
    "pulumi:providers:scaleway": {"scalewayAccessKey": "accessKey", "scalewaySecretKey": "secretKey"},
}
"""For each provider, the input that has stored each secret of the stack."""


def preview(stored, stack):
    """Return the step of each resource that would change, by URN: an operation, and then the changed inputs.

    ``stored`` is laid out like the archive of a release. A stack without a state in it is new. The platform answers,
    but has none of the stack's machines.
    """
    file = stored / f"states/{stack}.json"
    resources = json.loads(file.read_text())["deployment"]["resources"] if file.exists() else []
    config = yaml.safe_load((stored / f"project/Pulumi.{stack}.yaml").read_text())["config"]
    cluster = config.get("talos-stacks:cluster", {"platform": {"kind": "scaleway"}})
    secrets = SECRETS | dict.fromkeys(("bmcUsername", "bmcPassword"), "not-in-the-state")
    secrets |= {file.name: file.read_text() for file in stored.glob(f"secrets/{stack}/*")}
    for resource in resources:
        names = _CREDENTIALS.get(resource["type"], {})
        secrets |= {secret: reveal(resource["inputs"][name]) for secret, name in names.items()}
    # Pulumi itself registers the provider of a stack reference.
    steps = {resource["urn"]: "delete" for resource in resources if resource["type"] != "pulumi:providers:pulumi"}

    async def program():
        current_program().folder = stored / "project"
        await standard_program()

    site = Site(cluster["platform"]["kind"], stored, cluster)
    with (
        proxmox_api(site.path, cluster),
        cloud_api(site),
        patch.object(direct_route, "_probe", AsyncMock(return_value=direct_route.PortState.OPEN)),
    ):
        run_program(
            program,
            config=config,
            secrets={f"talos-stacks:{name}": value for name, value in secrets.items()},
            stack=stack,
            preview=True,
            engine=lambda mocks: _Monitor(mocks, resources, steps),
        )
    return {urn: step for urn, step in steps.items() if step}


class _Monitor(RecordingMonitor):
    def __init__(self, mocks, resources, steps):
        super().__init__(mocks)
        self._state = {resource["urn"]: resource for resource in resources}
        self._steps = steps

    def ReadResource(self, request):  # noqa: N802 - the gRPC method name
        urn = self.make_urn(request.parent, request.type, request.name)
        self._steps[urn] = None
        return resource_pb2.ReadResourceResponse(urn=urn, properties=_on_wire(self._state[urn]["outputs"]))

    def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
        response = super().RegisterResource(request)
        aliases = (response.urn.removesuffix(request.name) + alias.spec.name for alias in request.aliases)
        urn = next((urn for urn in (response.urn, *aliases) if urn in self._state), None)
        if urn is None:
            self._steps[response.urn] = "create"
            return response
        for migration in request.state_migrations:
            self._migrate(migration, urn)
        old = self._state[urn]
        self._steps[urn] = _compare(request, old) if request.custom else None
        outputs = _on_wire(old.get("outputs", {}) if request.custom else {})
        return resource_pb2.RegisterResourceResponse(urn=response.urn, id=old.get("id", ""), object=outputs)

    def _migrate(self, migration, urn):
        subtree = {urn: self._state[urn]}
        for child in self._state.values():  # A state lists a parent before its children.
            if child.get("parent") in subtree:
                subtree[child["urn"]] = child
        request = resource_pb2.StateMigrationRequest(urn=urn, old_state=json.dumps([*subtree.values()]).encode())
        migrated = resource_pb2.StateMigrationResponse.FromString(invoke(migration, request)).new_state
        self._state |= {resource["urn"]: resource for resource in json.loads(migrated or "[]")}


def _compare(request, old):
    """Return the step that takes a stored resource to its registration, if it needs one."""
    trigger = decode(Struct(fields={"value": request.replacement_trigger}))["value"]
    triggers = (trigger, reveal(old.get("replacementTrigger")))
    providers = (reference.rpartition("::")[0] for reference in (request.provider, old.get("provider", "")))
    if (None not in triggers and ne(*triggers)) or ne(*providers):
        return "replace"
    stored, inputs = reveal(old.get("inputs", {})), decode(request.object)
    replacing = set(request.replaceOnChanges)
    if resource := RESOURCES.get(request.type):
        diff = resource.diff(reveal(old["outputs"]), inputs)
        paths, replacing = [(name,) for name in diff.diffs], replacing | {*diff.replaces}
    else:
        if request.type.startswith(tokens.PROVIDER_PREFIX):
            stored.pop("version", None)  # Pulumi adds it.
        paths = _differences(stored, inputs)
    ignored = [tuple(re.findall(r"\w+", path)) for path in request.ignoreChanges]
    changed = {path[0] for path in paths if not any(path[: len(prefix)] == prefix for prefix in ignored)}
    return changed and " ".join(["replace" if replacing & changed else "update", *sorted(changed)])


def _differences(stored, declared, path=()):
    """Yield the path of each difference. A key that Pulumi or the provider has added need not be declared."""
    if isinstance(stored, list) and isinstance(declared, list):
        stored, declared = ({str(index): item for index, item in enumerate(items)} for items in (stored, declared))
    if isinstance(stored, dict) and isinstance(declared, dict):
        added = {"__defaults", "__internal", *stored.get("__defaults", ())}
        for name in (stored.keys() - added) | declared.keys():
            yield from _differences(stored.get(name), declared.get(name), (*path, name))
    elif stored != declared:
        yield path


def _on_wire(outputs):
    def with_secrets(value):
        if "plaintext" in value:
            return rpc.wrap_rpc_secret(json.loads(value["plaintext"], object_hook=with_secrets))
        return value

    return encode(json.loads(json.dumps(outputs), object_hook=with_secrets))
