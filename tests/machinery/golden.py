"""Configs recorded from the real Talos provider, with placeholders instead of secrets."""

import base64
import json
import re
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machinery import GenerateArgs
from talos_stacks.machinery.secrets import Bundle, KeyPair

CASES: list[dict[str, Any]] = json.loads(
    (Path(__file__).parents[1] / "golden" / "machine-configuration.json").read_text(encoding="utf-8")
)
NAMES = [case["name"] for case in CASES]


def _pair(name: str) -> KeyPair:
    return KeyPair(f"crt of {name}", f"key of {name}")


BUNDLE = Bundle(
    cluster_id="<cluster.id>",
    cluster_secret="<cluster.secret>",
    bootstrap_token="<secrets.bootstraptoken>",
    trustd_token="<trustdinfo.token>",
    secretbox_encryption_secret="<secrets.secretboxencryptionsecret>",
    etcd=_pair("etcd"),
    k8s=_pair("k8s"),
    k8s_aggregator=_pair("k8saggregator"),
    k8s_service_account=_pair("k8sserviceaccount"),
    os=_pair("os"),
)
PLACEHOLDERS = {
    base64.b64encode(f"{part} of {name}".encode()).decode(): f"<certs.{name}.{part}>"
    for name in ("etcd", "k8s", "k8saggregator", "k8sserviceaccount", "os")
    for part in ("crt", "key")
}


class _Loader(yaml.SafeLoader):
    """Parses like the recorder did, with YAML 1.1 numbers and with `off` as a string."""


_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:bool"]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver("tag:yaml.org,2002:bool", re.compile("^(?:true|false)$"), list("tf"))


def arguments(case: dict[str, Any]) -> GenerateArgs:
    """Return the arguments of a recorded case, with recognizable fake secrets."""
    args = case["args"]
    return GenerateArgs(
        cluster_name=args["clusterName"],
        cluster_endpoint=args["clusterEndpoint"],
        machine_type=args["machineType"],
        machine_secrets=BUNDLE,
        talos_version=args["talosVersion"],
        kubernetes_version=args["kubernetesVersion"],
        patches=tuple(case["patches"]),
    )


def documents(text: str) -> list[Any]:
    """Parse a generated config, and replace its secrets with the recording's placeholders."""
    return [_with_placeholders(document) for document in yaml.load_all(text, _Loader)]


def _with_placeholders(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _with_placeholders(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_placeholders(item) for item in value]
    return PLACEHOLDERS.get(value, value) if isinstance(value, str) else value
