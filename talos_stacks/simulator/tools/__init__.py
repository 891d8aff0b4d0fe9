"""The programs the lab runs: ``pulumi``, which a real stack needs too, ``etcd``, and what restores its snapshots.

``helm`` is listed for the tests, which render charts; no lab does.
"""

from dataclasses import replace
from pathlib import Path

from talos_stacks.pulumi_cli.tools import HELM, PULUMI, Tool

ETCD = Tool(
    name="etcd",
    package="go.etcd.io/etcd/server/v3",
    module="go.etcd.io/etcd/server/v3",
    oldest=(3, 6, 0),  # what the simulated Talos versions run
    question=("--version",),
    folder=Path(__file__).parent / "etcd",
)
OLDER_ETCD = replace(ETCD, oldest=(3, 5, 26), alike=2, folder=Path(__file__).parent / "etcd-3.5")
"""What kubeadm clusters run that began before Kubernetes 1.34; with an older 3.5 there is no way to 3.6."""
ETCDUTL = Tool(
    name="etcdutl",
    package="go.etcd.io/etcd/etcdutl/v3",
    module="go.etcd.io/etcd/etcdutl/v3",
    oldest=(3, 6, 0),
    question=("version",),
    folder=Path(__file__).parent / "etcdutl",
    duration="half a minute",
)
VERSITYGW = Tool(
    name="versitygw",
    package="github.com/versity/versitygw/cmd/versitygw",
    module="github.com/versity/versitygw",
    oldest=(1, 8, 0),
    question=("--version",),
    folder=Path(__file__).parent / "versitygw",
    linker="-X main.Version=v{version}",
)
"""The object storage of a cloud that imports boot images from there."""
TOOLS = {tool.name: tool for tool in (PULUMI, ETCD, ETCDUTL, HELM, VERSITYGW)}
