"""A script that runs inside a lab beside what a test does: it says ``ready``, and what it saw at the end, as JSON."""

import json
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.simulator.machine.pki import CURVE
from tests.e2e.support.rehearsal import CHECKOUT, LONGEST_RUN, Json, Rehearsal


@contextmanager
def beside(rehearsal: Rehearsal, module: str, url: str = "", kubeconfig: str = "") -> Iterator[Json]:
    """Run ``python -m MODULE KUBECONFIG STOP`` for as long as the block takes; what it saw is there afterwards.

    ``url`` is where it asks, if not at the endpoint; ``kubeconfig`` its text, where that is known already.
    """
    folder = Path(tempfile.mkdtemp(dir=rehearsal.run.folder))
    file, stop = folder / "kubeconfig", folder / "stop"
    file.write_text(kubeconfig or rehearsal.outputs(secrets=True)["kubeconfig"])
    command = rehearsal.inside(sys.executable, "-m", module, str(file), str(stop), *([url] if url else []))
    with subprocess.Popen(command, cwd=CHECKOUT, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout and process.stdout.readline() == "ready\n"
        found: Json = {}
        try:
            yield found
        finally:
            stop.touch()
            found |= json.loads(process.communicate(timeout=LONGEST_RUN)[0])


def arguments() -> tuple[str, ssl.SSLContext, Path]:
    """Return what the script was given: the URL of the API, who asks, and the file that ends it."""
    kubeconfig = Path(sys.argv[1]).read_text()
    url = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    context = Identity.of(kubeconfig).context()
    context.set_ecdh_curve(CURVE)  # it connects five times a second
    return next(iter(sys.argv[3:]), url), context, Path(sys.argv[2])


def ready() -> None:
    """Say that the test may go on."""
    print("ready", flush=True)  # noqa: T201
