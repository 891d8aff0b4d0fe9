"""The bootstrap token with which kubelets of Talos join."""

import base64
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta

from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, place_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, Problem, stops, unknown, warns

TYPE = "bootstrap.kubernetes.io/token"
GROUPS = ("system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes")
"""Whom kubeadm lets join and approves, and whom Talos does: an existing Secret is never changed by Talos."""
_USAGE = "usage-bootstrap-authentication"
_SOON = timedelta(days=1)
_CURE = "apply the Secret that --write makes of the token of the stack, with --token"


def tokens(cluster: Cluster) -> Iterator[Problem]:
    """Find out whether there is a token that serves; others may be there that do not."""
    found = [each for each in cluster.all("Secret") if each.value.get("type") == TYPE]
    if not found and not cluster.all("SecretList"):
        yield unknown(INPUT, "no bootstrap token was handed in", "use --kubeconfig, with the right to read Secrets")
        return
    wanted = [each for each in found if cluster.plan.token in ("", content(each).get("token-id"))]
    if not wanted:
        named = f"bootstrap token {cluster.plan.token}" if cluster.plan.token else "bootstrap token"
        yield stops(INPUT, f"there is no {named}, without which no Talos node joins", _CURE)
        return
    wrong = {id(each): list(_wrong(content(each), cluster.plan.now)) for each in wanted}
    serving = [each for each in wanted if not wrong[id(each)]]
    for each in () if serving else wanted:
        yield stops(place_of(each), f"the bootstrap token {' and '.join(wrong[id(each)])}", _CURE)
    ends = [_end(content(each)) for each in serving]
    lasting = [end for end in ends if end is None or end - cluster.plan.now > _SOON]
    if serving and not lasting:
        yield warns(place_of(serving[0]), "the bootstrap token ends within a day; later nodes could not join", _CURE)


def _wrong(token: Mapping[str, str], now: datetime) -> Iterator[str]:
    """Yield what is wrong with a token, without its secret half."""
    end = _end(token)
    if end and end <= now:
        yield f"has expired on {end:%Y-%m-%d}"
    if token.get(_USAGE) != "true":
        yield f"is not for joining ({_USAGE})"
    groups = token.get("auth-extra-groups", "").split(",")
    if missing := [group for group in GROUPS if group not in groups]:
        yield f"is not in {' and '.join(missing)}"


def content(secret: Object) -> dict[str, str]:
    """Return what the Secret of a token says, but for the secret half."""
    data, plain = secret.value.get("data") or {}, secret.value.get("stringData") or {}
    found = {**{key: _decoded(str(value)) for key, value in data.items()}, **plain}
    return {key: str(value) for key, value in found.items() if key != "token-secret"}


def _decoded(value: str) -> str:
    """Return a value of a Secret; nothing for what is not one, such as a file encrypted by another tool."""
    try:
        return base64.b64decode(value).decode()
    except ValueError:
        return ""


def _end(token: Mapping[str, str]) -> datetime | None:
    """Return when it ends; what cannot be read as a time has ended."""
    text = token.get("expiration", "")
    if not text:
        return None
    try:
        end = datetime.fromisoformat(text)
    except ValueError:
        return datetime.min.replace(tzinfo=UTC)
    return end if end.tzinfo else end.replace(tzinfo=UTC)
