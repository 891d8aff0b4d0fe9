"""Check the bootstrap token that Talos kubelets join with."""

import base64
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta

from talos_stacks.findings import Finding, join_names
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning

TYPE = "bootstrap.kubernetes.io/token"
GROUPS = ("system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes")
"""The groups that kubeadm and Talos allow to join. A token needs both, as Talos never updates an existing Secret."""
_USAGE = "usage-bootstrap-authentication"
_SOON = timedelta(days=1)
_HINT = "generate a Secret for the stack's token with --out and --token, then apply it"
_NO_STACK_HINT = (
    "waive this here if you have not imported the secrets yet, because that step creates the token and the update"
    f" checks it; otherwise {_HINT}"
)


def check_tokens(cluster: PreflightCluster) -> Iterator[Finding]:
    """Check that at least one bootstrap token is usable."""
    secrets = [secret for secret in cluster.all("Secret") if secret.value.get("type") == TYPE]
    if not secrets and not cluster.all("SecretList"):
        yield unknown(INPUT, "no bootstrap token was provided", "use --kubeconfig, with permission to read Secrets")
        return
    hint = _HINT if cluster.plan.token else _NO_STACK_HINT
    candidates = [secret for secret in secrets if cluster.plan.token in ("", token_fields(secret).get("token-id"))]
    if not candidates:
        description = f"bootstrap token {cluster.plan.token}" if cluster.plan.token else "bootstrap token"
        yield blocker(INPUT, f"there is no {description}, so Talos nodes cannot join", hint)
        return
    errors = {id(secret): list(_token_errors(token_fields(secret), cluster.plan.now)) for secret in candidates}
    usable = [secret for secret in candidates if not errors[id(secret)]]
    for secret in () if usable else candidates:
        yield blocker(location_of(secret), f"the bootstrap token {join_names(errors[id(secret)])}", hint)
    expirations = [_expiration(token_fields(secret)) for secret in usable]
    lasting = [expiration for expiration in expirations if expiration is None or expiration - cluster.plan.now > _SOON]
    if usable and not lasting:
        message = "the bootstrap token expires within a day, after which nodes cannot join"
        yield warning(location_of(usable[0]), message, hint)


def _token_errors(token: Mapping[str, str], now: datetime) -> Iterator[str]:
    """Yield the reasons why a token is unusable. They never include the token's secret."""
    expiration = _expiration(token)
    if expiration and expiration <= now:
        yield f"expired on {expiration:%Y-%m-%d}"
    if token.get(_USAGE) != "true":
        yield f"is not enabled for authentication ({_USAGE})"
    groups = token.get("auth-extra-groups", "").split(",")
    if missing := [group for group in GROUPS if group not in groups]:
        yield f"is not in {join_names(missing)}"


def token_fields(secret: Object) -> dict[str, str]:
    """Return the fields of a token's Secret, except ``token-secret``."""
    data, plain = secret.value.get("data") or {}, secret.value.get("stringData") or {}
    fields = {**{key: _decode(str(value)) for key, value in data.items()}, **plain}
    return {key: str(value) for key, value in fields.items() if key != "token-secret"}


def _decode(value: str) -> str:
    """Decode a Secret value. Return "" if it is not base64, as in a file that another tool encrypted."""
    try:
        return base64.b64decode(value).decode()
    except ValueError:
        return ""


def _expiration(token: Mapping[str, str]) -> datetime | None:
    """Return the token's expiration, if any. An invalid time counts as expired."""
    text = token.get("expiration", "")
    if not text:
        return None
    try:
        expiration = datetime.fromisoformat(text)
    except ValueError:
        return datetime.min.replace(tzinfo=UTC)
    return expiration if expiration.tzinfo else expiration.replace(tzinfo=UTC)
