"""The external programs that the lab runs: pulumi, etcd, etcdutl and versitygw.

``helm`` is listed for the tests that render charts. The lab does not use it.
"""

from dataclasses import replace
from pathlib import Path

from talos_stacks.engine.tools import HELM, PULUMI, Tool
from talos_stacks.engine.tools.sources import Release

ETCD = Tool(
    name="etcd",
    package="go.etcd.io/etcd/server/v3",
    module="go.etcd.io/etcd/server/v3",
    oldest=(3, 6, 0),  # what the simulated Talos versions run
    version_arguments=("--version",),
    folder=Path(__file__).parent / "etcd",
    release=Release(  # from scripts/build-binary.sh and scripts/release.sh
        "etcd-io/etcd",
        "etcd-v{version}-{platform}",
        ("linux-amd64.tar.gz", "linux-arm64.tar.gz", "darwin-amd64.zip", "darwin-arm64.zip"),
        "SHA256SUMS",
        programs=("etcd", "etcdutl"),
    ),
)
OLDER_ETCD = replace(ETCD, oldest=(3, 5, 26), fixed_components=2, folder=Path(__file__).parent / "etcd-3.5")
"""The etcd of kubeadm clusters created before Kubernetes 1.34. Earlier 3.5 releases cannot upgrade to 3.6."""
ETCDUTL = Tool(
    name="etcdutl",
    package="go.etcd.io/etcd/etcdutl/v3",
    module="go.etcd.io/etcd/etcdutl/v3",
    oldest=(3, 6, 0),
    version_arguments=("version",),
    folder=Path(__file__).parent / "etcdutl",
    build_time="half a minute",
    released_with=ETCD,
)
VERSITYGW = Tool(
    name="versitygw",
    package="github.com/versity/versitygw/cmd/versitygw",
    module="github.com/versity/versitygw",
    oldest=(1, 8, 0),
    version_arguments=("--version",),
    folder=Path(__file__).parent / "versitygw",
    linker_flags="-X main.Version=v{version}",
    release=Release(  # from .goreleaser.yaml
        "versity/versitygw",
        "versitygw_v{version}_{platform}.tar.gz",
        ("Linux_x86_64", "Linux_arm64", "Darwin_x86_64", "Darwin_arm64"),
        "checksums.txt",
        programs=("versitygw",),
    ),
)
"""The S3 server for clouds that import boot images from object storage."""
TOOLS = {tool.name: tool for tool in (PULUMI, ETCD, ETCDUTL, HELM, VERSITYGW)}
