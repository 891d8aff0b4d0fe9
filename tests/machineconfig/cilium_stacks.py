"""Stacks with Cilium. The settings are entries of cilium-config, with `_` for `-`."""

import copy
import json
import tempfile
from pathlib import Path

from talos_stacks.machineconfig import make_plan
from tests.components.changes.forms import cluster

FIREWALL = {"firewall": {"talosApi": "10.9.0.0/24"}}
NATIVE = {"routing_mode": "native", "auto_direct_node_routes": "true", "ipv4_native_routing_cidr": "10.244.0.0/16"}
GENEVE = {"tunnel_protocol": "geneve"}
WIREGUARD = {"enable_wireguard": "true"}
IPSEC = {"enable_ipsec": "true"}
HUBBLE = {"enable_hubble": "true", "hubble_listen_address": ":4244"}
DEFAULT_POOL = {"ipam": "cluster-pool", "cluster_pool_ipv4_cidr": "10.0.0.0/8"}


def cilium_config(**settings):
    """Return the ConfigMap for the values in the guide, with more settings."""
    data = {"ipam": "kubernetes", "kube_proxy_replacement": "true", "routing_mode": "tunnel", **settings}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "cilium-config", "namespace": "kube-system"},
        "data": {key.replace("_", "-"): value for key, value in data.items()},
    }


def cilium_agent(image, container="cilium-agent", **labels):
    pod = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": container, "image": image}]}}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "cilium", "namespace": "kube-system", "labels": labels},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pod},
    }


def plan_with_files(folder, raw, files):
    """Plan a stack in a new project below a folder. ``files`` are by their paths below patches/."""
    project = Path(tempfile.mkdtemp(dir=folder))
    (project / "talos-stacks.json").write_text("{}")
    for name, text in files.items():
        (project / "patches" / name).parent.mkdir(parents=True, exist_ok=True)
        (project / "patches" / name).write_text(text)
    return make_plan(raw, patches=project / "patches")


def plan_with_cilium(folder, settings, changes=FIREWALL, files=(), form="documents"):
    """Plan the nodes cp and w. If ``settings`` is None, another tool installs Cilium."""
    changes, files = copy.deepcopy({"network.cni": "none", **changes}), dict(files)
    if settings is not None:
        changes["manifests.folders"] = ["cilium"]
        files["manifests/cilium/config.yaml"] = json.dumps(cilium_config(**settings))
    return plan_with_files(folder, cluster(form, changes), files)
