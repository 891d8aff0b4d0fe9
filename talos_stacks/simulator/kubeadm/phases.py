"""The real kubeadm, phase by phase: it writes the files of a control plane, and fills a new cluster."""

import asyncio
import os
import shutil
from pathlib import Path

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.description import Description, Part

_SHARED = ("ca", "front-proxy-ca", "etcd/ca", "sa")
"""What all control planes have in common, each a pair of files."""

_SUPER_ADMIN = "super-admin.conf"


class KubeadmError(LabError):
    """A phase that failed, in kubeadm's own words."""


class Kubeadm:
    """Owns no file but those below the folders that it is given; each is a machine's ``/``."""

    def __init__(self, program: Path, description: Description, token: str) -> None:
        """Run ``program`` for one cluster."""
        self._program, self._description, self._token = program, description, token

    async def write(self, part: Part, root: Path, first: Path | None) -> None:
        """Write PKI, kubeconfigs and manifests of a control plane; ``first`` is where those are that came before.

        Without one, CAs and keys that are given are the cluster's, and others are made up.
        """
        kubernetes = root / "etc/kubernetes"
        pki, manifests = kubernetes / "pki", kubernetes / "manifests"
        for folder in (pki / "etcd", manifests, root / "var/lib/etcd"):
            folder.mkdir(parents=True, mode=0o700, exist_ok=True)
        if shared := first / "etc/kubernetes/pki" if first else self._description.authorities:
            for name in _SHARED:
                for end in ("crt", "key") if name != "sa" else ("pub", "key"):
                    shutil.copy2(shared / f"{name}.{end}", pki / f"{name}.{end}")
        here = self._configuration(part, root, "certificates", str(pki))
        await self._phase("certs", "all", config=here)
        await self._phase("kubeconfig", "all", config=here, kubeconfig_dir=str(kubernetes))
        if first:
            (kubernetes / _SUPER_ADMIN).unlink()  # only the first has it
        there = self._configuration(part, root, "manifests")
        for phase in (("control-plane", "all"), ("etcd", "local")):
            await self._phase(*phase, config=there, dry_run="true", into=manifests)

    async def admit(self, part: Part, root: Path) -> None:
        """Make the bootstrap token, and who may do what with it."""
        await self._ask(part, root, "bootstrap-token")

    async def finish(self, part: Part, root: Path) -> None:
        """Keep the configuration in the cluster, and install CoreDNS and kube-proxy; the Node must be there."""
        await self._ask(part, root, "upload-config", "all")
        await self._ask(part, root, "addon", "all")

    async def _ask(self, part: Part, root: Path, *phase: str) -> None:
        files = [root / "etc/kubernetes" / name for name in (_SUPER_ADMIN, "admin.conf")]
        administrator = next(str(file) for file in files if file.exists())
        await self._phase(*phase, config=self._configuration(part, root, "manifests"), kubeconfig=administrator)

    def _configuration(self, part: Part, root: Path, name: str, *certificates: str) -> str:
        file = root / f"{name}.yaml"
        file.touch(mode=0o600)
        file.write_text(self._description.documents(part, self._token, *certificates))
        return str(file)

    async def _phase(self, *phase: str, into: Path | None = None, **options: str) -> None:
        words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        process = await asyncio.create_subprocess_exec(
            *(str(self._program), "init", "phase", *phase, *words),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,  # it names the token
            stderr=asyncio.subprocess.PIPE,
            env=os.environ | ({"KUBEADM_INIT_DRYRUN_DIR": str(into)} if into else {}),
        )
        _, said = await process.communicate()
        if process.returncode:
            raise KubeadmError(f"kubeadm init phase {' '.join(phase)}: {said.decode(errors='replace').strip()}")
