"""The secrets that a program passes to its cluster, in place of those in the stack's config."""

from collections.abc import Mapping
from typing import Any

import pulumi

from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, RECOVERED_SECRETS_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

from .plan import validation_error
from .resolved_output import resolve_output

_FIELD = "ClusterArgs.config_secrets"
_READ_FIRST = (BOOTSTRAP_TOKEN_KEY, MACHINE_SECRETS_KEY, RECOVERED_SECRETS_KEY)


class ProgramSecrets(pulumi.Config):
    """A config namespace with further secrets, so that patches and platforms need not know where each comes from."""

    def __init__(self, config: pulumi.Config, secrets: Mapping[str, pulumi.Input[str]]) -> None:
        """Raise ``pulumi.RunError`` for a secret that a cluster needs before it can wait for an Output."""
        super().__init__(config.name)
        hint = "set it in the stack's config, or pass MachineSecrets as ClusterArgs.secrets"
        if errors := [f"{_FIELD}.{key}: is read before any Output; {hint}" for key in _READ_FIRST if key in secrets]:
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

    def get(self, key: str, default: str | None = None) -> Any:
        """Return a value in plaintext. A secret of the program has none while it is unknown."""
        return self._values[key] if key in self._values else self._config.get(key, default)

    def get_secret(self, key: str, default: str | None = None) -> Any:
        """Return a secret, or None if it is not set."""
        return self._outputs[key] if key in self._outputs else self._config.get_secret(key, default)

    def require_secret(self, key: str) -> pulumi.Output[str]:
        """Return a secret."""
        return self._outputs[key] if key in self._outputs else self._config.require_secret(key)
