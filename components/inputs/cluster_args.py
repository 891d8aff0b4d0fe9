"""The arguments of the Cluster component."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import pulumi

from ..runtime.plain_hints import address_messages
from ..runtime.sdk_patches import require_pulumi_version
from .plan import RenderedStack, default_config, prepare, read_config_object, validation_error, with_shared_settings
from .program_secrets import ProgramSecrets
from .project_folder import use_project_folder
from .topology_input import TopologyInput, load_topology, read_given

if TYPE_CHECKING:
    from ..images import BootImages
    from ..machine_secrets import MachineSecrets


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
    secrets: "MachineSecrets | None" = field(default=None, kw_only=True)
    """The machine secrets, if the program creates them itself. A deployed cluster cannot change to others."""
    images: "BootImages | None" = field(default=None, kw_only=True)
    """The boot images, if the program creates them itself, for example to boot its own machines from them."""
    config_secrets: Mapping[str, pulumi.Input[str]] = field(default_factory=dict, kw_only=True, repr=False)
    """Secrets for patches and the platform, by their keys in ``config``, whose values they override."""
    _plan: RenderedStack | None = field(default=None, init=False, repr=False, compare=False)

    @classmethod
    def from_config(cls, config: pulumi.Config | None = None, *, folder: str | Path | None = None) -> Self:
        """Read the topology from the config key ``cluster`` and the files that it extends."""
        config = config or default_config()
        topology: Any = read_config_object(config, "cluster")
        if topology is None:
            key = config.full_key("cluster")
            raise validation_error(
                [f"{key}: missing key; add it to Pulumi.{pulumi.get_stack()}.yaml, with the topology below it"]
            )
        use_project_folder(folder)
        return cls(with_shared_settings(topology), config, folder)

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
            config, other_errors, topology=draft.values, opts=opts, unknown=draft.unknown, is_draft=not given.is_plain
        )
        object.__setattr__(self, "_plan", plan)
        return plan
