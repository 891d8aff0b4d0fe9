"""The arguments of the Cluster component, with the secrets that a program passes in place of the stack's."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Self, override

import pulumi

from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, RECOVERED_SECRETS_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

from .images import BootImages
from .inputs.patches import PatchesInput
from .inputs.plan import (
    RenderedStack,
    default_config,
    prepare,
    read_config_object,
    validation_error,
    with_shared_settings,
)
from .inputs.project_folder import use_project_folder
from .inputs.topology import FORMAT_HINT, TopologyInput, load_topology, read_given, resolve_output
from .machine_secrets import MachineSecrets
from .runtime.messages import address_messages
from .runtime.sdk import FORMATTED_OUTPUT, has_formatted_output, require_pulumi_version

_FIELD = "ClusterArgs.config_secrets"
_READ_FIRST = (BOOTSTRAP_TOKEN_KEY, MACHINE_SECRETS_KEY, RECOVERED_SECRETS_KEY)


class ProgramSecrets(pulumi.Config):
    """A config namespace with further secrets, so that patches and platforms need not know where each comes from."""

    def __init__(self, config: pulumi.Config, secrets: Mapping[str, pulumi.Input[str]]) -> None:
        """Raise ``pulumi.RunError`` for a secret that a cluster needs before it can wait for an Output."""
        super().__init__(config.name)
        hint = "set it in the stack's config, or pass MachineSecrets as ClusterArgs.secrets"
        errors = [f"{_FIELD}.{key}: is read before any Output; {hint}" for key in _READ_FIRST if key in secrets]
        formatted = (key for key, value in secrets.items() if has_formatted_output(value))
        errors += (f"{_FIELD}.{key}: {FORMATTED_OUTPUT}; {FORMAT_HINT}" for key in formatted)
        if errors:
            raise validation_error(errors)
        self._config = config
        self._outputs = {key: pulumi.Output.secret(value) for key, value in secrets.items()}
        self._values: dict[str, str | None] = dict.fromkeys(secrets)

    async def resolve(self) -> set[pulumi.Resource]:
        """Wait for the secrets, and return the resources that they come from. Raises ``pulumi.RunError``."""
        results = {key: await resolve_output(output) for key, output in self._outputs.items()}
        if errors := [f"{_FIELD}.{key}: {result.problem}" for key, result in results.items() if result.problem]:
            raise validation_error(errors)
        self._values = {key: result.value for key, result in results.items()}
        add_secrets(value for value in self._values.values() if value)
        return {resource for result in results.values() for resource in result.resources}

    @property
    def unknown(self) -> list[str]:
        """The locations of the secrets that a preview does not know."""
        return [f"{_FIELD}.{key}" for key, value in self._values.items() if value is None]

    @override
    def get(self, key: str, default: str | None = None) -> Any:
        """Return a value in plaintext. A secret of the program has none while it is unknown."""
        return self._values[key] if key in self._values else self._config.get(key, default)

    @override
    def get_secret(self, key: str, default: str | None = None) -> Any:
        return self._outputs[key] if key in self._outputs else self._config.get_secret(key, default)

    @override
    def require_secret(self, key: str) -> pulumi.Output[str]:
        return self._outputs[key] if key in self._outputs else self._config.require_secret(key)


@dataclass(frozen=True)
class ClusterArgs:
    """The arguments of ``Cluster``."""

    topology: TopologyInput
    """The desired cluster. Its addresses, host names, network IDs and `data` can be Outputs."""
    config: pulumi.Config | None = None
    """The config namespace with the platform's credentials and the secrets that patches use.

    The default is ``talos-stacks``, or the project's namespace if only that has a ``cluster`` or ``foundation``.
    """
    folder: str | Path | None = None
    """The folder that contains ``patches``, and at which relative paths start. The default is the program's folder."""
    secrets: MachineSecrets | None = field(default=None, kw_only=True)
    """The machine secrets, if the program creates them itself. A deployed cluster cannot change to others."""
    images: BootImages | None = field(default=None, kw_only=True)
    """The boot images, if the program creates them itself, for example to boot its own machines from them."""
    config_secrets: Mapping[str, pulumi.Input[str]] = field(default_factory=dict, kw_only=True, repr=False)
    """Secrets for patches and the platform, by their keys in ``config``, whose values they override."""
    patches: PatchesInput = field(default_factory=dict, kw_only=True, repr=False)
    """Further patches, by their path below ``patches/``: each a text, a document as a mapping, or a list of those."""
    _plan: RenderedStack | None = field(default=None, init=False, repr=False, compare=False)

    @classmethod
    def from_config(
        cls,
        config: pulumi.Config | None = None,
        *,
        folder: str | Path | None = None,
        patches: PatchesInput | None = None,
    ) -> Self:
        """Read the topology from the config key ``cluster`` and the files that it extends."""
        config = config or default_config()
        topology: Any = read_config_object(config, "cluster")
        if topology is None:
            key = config.full_key("cluster")
            raise validation_error(
                [f"{key}: missing key; add it to Pulumi.{pulumi.get_stack()}.yaml, with the topology below it"]
            )
        use_project_folder(folder)
        return cls(with_shared_settings(topology), config, folder, patches=patches or {})

    @property
    def name(self) -> str:
        """The cluster name in the topology."""
        use_project_folder(self.folder)
        return (self._plan.topology if self._plan else load_topology(self.topology)).name

    @cached_property
    def _config(self) -> ProgramSecrets:
        return ProgramSecrets(self.config or default_config(), self.config_secrets)

    def validate(
        self, *, opts: pulumi.ResourceOptions | None = None, other_errors: Sequence[str] = ()
    ) -> RenderedStack:
        """Run every check that does not need the Pulumi state, and render the patches. The result is cached.

        ``Cluster`` calls this. Call it earlier to fail before your own resources are registered.
        It does not wait for Outputs, so the plan has substitutes for them, and their checks are left to ``Cluster``.

        Args:
            opts: The cluster's resource options. A provider in them replaces the platform's credentials.
            other_errors: Errors to report together with the cluster's.
        """
        address_messages()
        use_project_folder(self.folder)
        if self._plan and not other_errors:
            return self._plan
        require_pulumi_version()
        given, config = read_given(self.topology), self._config
        draft = given.draft()
        plan = prepare(
            config,
            other_errors,
            topology=draft.values,
            patches=self.patches,
            opts=opts,
            unknown=draft.unknown,
            is_draft=not given.is_plain,
        )
        object.__setattr__(self, "_plan", plan)
        return plan
