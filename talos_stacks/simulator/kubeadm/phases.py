"""Run phases of the real kubeadm to write control plane files and to populate a new cluster."""

import asyncio
import os
import shutil
from pathlib import Path

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm import kubespray
from talos_stacks.simulator.kubeadm.description import ClusterSpec, NodeSpec

_SHARED = ("ca", "front-proxy-ca", "etcd/ca", "sa")
"""The key pairs that all control plane nodes share."""

_SUPER_ADMIN = "super-admin.conf"


class KubeadmError(LabError):
    """The kubeadm cluster failed to start. For a failed phase, the message includes kubeadm's output."""


class Kubeadm:
    """Runs kubeadm for one cluster. It writes only below ``root``, the folder that is a machine's ``/``."""

    def __init__(self, program: Path, description: ClusterSpec, token: str) -> None:
        self._program, self._spec, self._token = program, description, token

    async def write(self, node: NodeSpec, root: Path, first: Path | None) -> None:
        """Write the PKI, kubeconfigs and manifests of a control plane node.

        ``first`` is the root of the first node, whose CAs are copied. For the first node itself it is None, and the CAs
        and keys come from ``certificatesDir`` or are generated.
        """
        kubernetes = root / "etc/kubernetes"
        pki, manifests = kubernetes / "pki", kubernetes / "manifests"
        if self._spec.is_kubespray:
            kubespray.write_files(root, self._token)
        for folder in (pki / "etcd", manifests, root / "var/lib/etcd"):
            folder.mkdir(parents=True, mode=0o700, exist_ok=True)
        if shared := first / "etc/kubernetes/pki" if first else self._spec.ca_folder:
            for name in _SHARED:
                for suffix in ("crt", "key") if name != "sa" else ("pub", "key"):
                    shutil.copy2(shared / f"{name}.{suffix}", pki / f"{name}.{suffix}")
        certs_config = self._write_configuration(node, root, "certificates", str(pki))
        await self._phase("certs", "all", config=certs_config)
        await self._phase("kubeconfig", "all", config=certs_config, kubeconfig_dir=str(kubernetes))
        if first:
            (kubernetes / _SUPER_ADMIN).unlink()  # only the first node has this file
        manifests_config = self._write_configuration(node, root, "manifests")
        for phase in (("control-plane", "all"), ("etcd", "local")):
            await self._phase(*phase, config=manifests_config, dry_run="true", dry_run_dir=manifests)

    async def create_bootstrap_token(self, node: NodeSpec, root: Path) -> None:
        """Create the bootstrap token and its RBAC rules."""
        await self._admin_phase(node, root, "bootstrap-token")

    async def install_addons(self, node: NodeSpec, root: Path) -> None:
        """Upload the configuration and install CoreDNS and kube-proxy. The Node must exist."""
        await self._admin_phase(node, root, "upload-config", "all")
        await self._admin_phase(node, root, "addon", "all")

    async def _admin_phase(self, node: NodeSpec, root: Path, *phase: str) -> None:
        files = [root / "etc/kubernetes" / name for name in (_SUPER_ADMIN, "admin.conf")]
        kubeconfig = next(str(file) for file in files if file.exists())
        await self._phase(*phase, config=self._write_configuration(node, root, "manifests"), kubeconfig=kubeconfig)

    def _write_configuration(self, node: NodeSpec, root: Path, name: str, *certificates: str) -> str:
        file = root / f"{name}.yaml"
        file.touch(mode=0o600)
        file.write_text(self._spec.documents(node, self._token, *certificates))
        return str(file)

    async def _phase(self, *phase: str, dry_run_dir: Path | None = None, **options: str) -> None:
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        process = await asyncio.create_subprocess_exec(
            *(str(self._program), "init", "phase", *phase, *flags),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,  # contains the token
            stderr=asyncio.subprocess.PIPE,
            env=os.environ | ({"KUBEADM_INIT_DRYRUN_DIR": str(dry_run_dir)} if dry_run_dir else {}),
        )
        _, stderr = await process.communicate()
        if process.returncode:
            raise KubeadmError(f"kubeadm init phase {' '.join(phase)}: {stderr.decode(errors='replace').strip()}")
