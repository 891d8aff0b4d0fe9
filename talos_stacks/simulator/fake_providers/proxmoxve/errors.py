"""The errors of the fake Proxmox VE."""

from collections.abc import Mapping
from http import HTTPStatus

from talos_stacks.simulator.fake_providers.resource import ProviderError


class ApiError(ProviderError):
    """A rejected request, with the provider's message for it. A task that fails has ``reason`` as its exit status."""

    def __init__(
        self, reason: str, status: int = HTTPStatus.INTERNAL_SERVER_ERROR, errors: Mapping[str, str] | None = None
    ) -> None:
        """``errors`` has the problem of each invalid parameter."""
        self.reason, self.status, self.errors = reason, status, dict(errors or {})
        details = "".join(f" ({name}: {problem})" for name, problem in self.errors.items())
        super().__init__(f"received an HTTP {status:d} response - Reason: {reason}{details}")


def invalid_parameter(name: str, problem: str) -> ApiError:
    """Return the error of ``raise_param_exc``."""
    return ApiError("Parameter verification failed.", HTTPStatus.BAD_REQUEST, {name: problem})


def missing_permission(needed: str) -> ApiError:
    """Return the error of ``raise_perm_exc``."""
    return ApiError(f"Permission check failed ({needed})", HTTPStatus.FORBIDDEN)
