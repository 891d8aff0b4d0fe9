"""The error responses of the mini API server."""

from talos_stacks.simulator.machine.http import Response

_REASONS = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    405: "MethodNotAllowed",
    409: "AlreadyExists",
    429: "TooManyRequests",
}


def failure(code: int, message: str, **fields: object) -> Response:
    """Return a response with a Status."""
    body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "code": code}
    return Response.of({**body, "reason": _REASONS.get(code, "InternalError"), **fields}, code)
