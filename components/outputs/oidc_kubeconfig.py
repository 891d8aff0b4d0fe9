"""The kubeconfig for people who sign in with OIDC. It has no secret."""

import pulumi

from talos_stacks.machinery import Bundle
from talos_stacks.topology import Oidc, Topology

from .public_kubeconfig import public_kubeconfig

_SCOPES = {"email": "email", **dict.fromkeys(("name", "nickname", "preferred_username"), "profile")}
"""The scope that requests a standard claim, from OpenID Connect Core, section 5.4."""


def oidc_kubeconfig(topology: Topology, oidc: Oidc, bundle: pulumi.Output[Bundle]) -> pulumi.Output[str]:
    """Return a kubeconfig with the current Kubernetes CA certificate, whose user gets its token from kubelogin."""
    scopes = dict.fromkeys(filter(None, (_SCOPES.get(oidc.username_claim or ""), *oidc.extra_scopes)))
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "kubectl",
        "args": [
            "oidc-login",
            "get-token",
            f"--oidc-issuer-url={oidc.issuer}",
            f"--oidc-client-id={oidc.client_id}",
            *(f"--oidc-extra-scope={scope}" for scope in scopes),
        ],
        "interactiveMode": "IfAvailable",
    }
    return public_kubeconfig(topology, bundle, "oidc", {"exec": plugin})
