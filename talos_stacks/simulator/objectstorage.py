"""The object storage of a cloud: versitygw, a real S3 service, where the stack's cloud has its own."""

import asyncio
import hashlib
import os
import uuid
from pathlib import Path

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import STORAGE_ADDRESS, StackFile

PORT = 443
_PACE = 0.05  # seconds between two looks


def keys(run: Run) -> dict[str, str]:
    """Return the keys of this run by the names of their secrets: the service has to know them too."""
    digest = hashlib.sha256(run.passphrase.read_bytes()).hexdigest()
    return {"scalewayAccessKey": f"SCW{digest[:17].upper()}", "scalewaySecretKey": str(uuid.UUID(digest[32:]))}


async def serve(run: Run, stack: StackFile, program: Path, certificate: Path) -> asyncio.subprocess.Process:
    """Start the service with buckets in the folder of the run, and wait until it listens. Raises LabError."""
    buckets, sidecar = (run.folder / name for name in ("buckets", "metadata-of-buckets"))
    for folder in (buckets, sidecar):
        folder.mkdir(exist_ok=True)
    known, project = keys(run), stack.place.get("project")
    options = {
        "ROOT_ACCESS_KEY": f"{known['scalewayAccessKey']}@{project}",
        "ROOT_SECRET_KEY": known["scalewaySecretKey"],
        "VGW_PORT": f"{STORAGE_ADDRESS}:{PORT}",
        "VGW_REGION": stack.region,
        "VGW_CERT": str(certificate),
        "VGW_KEY": str(certificate),
    }
    said = run.folder / "logs" / "object-storage.log"
    with said.open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            *(program, "posix", "--sidecar", sidecar, buckets), env=os.environ | options, stdout=log, stderr=log
        )
    while process.returncode is None:
        try:
            _, writer = await asyncio.open_connection(STORAGE_ADDRESS, PORT)
        except OSError:
            await asyncio.sleep(_PACE)
        else:
            writer.close()
            return process
    raise LabError(f"the object storage does not start: {said}")
