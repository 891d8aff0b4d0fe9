"""What a handler or a hook raises to fail a call. The real clients get it as a TalosError or a KubernetesError."""

from talos_stacks.clients.talos import Code


class RpcError(Exception):
    """An error of Talos or etcd, with a gRPC code."""

    def __init__(self, code, message="injected error"):
        super().__init__(message)
        self.code = code


class HttpError(Exception):
    """An error of the Kubernetes API, with an HTTP status."""

    def __init__(self, status, message="injected error"):
        super().__init__(message)
        self.status = status


class LostConnectionError(Exception):
    """A broken connection to any API."""


class NotSentError(LostConnectionError):
    """A connection that fails before the request is sent."""


def missing_resource(kind, namespace, name):
    return RpcError(Code.NOT_FOUND, f"resource {kind}({namespace}/{name}@undefined) doesn't exist")
