"""Starting and ending the world of a run: everything that is started here is gone after ``stop``."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

from talos_stacks.pulumi_cli import processes
from talos_stacks.pulumi_cli.locks import hold
from talos_stacks.pulumi_cli.tools import PULUMI, binary
from talos_stacks.simulator import control, namespace, network, plugins, project
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.reading import given, runs_older_etcd
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import HOME, chosen, ignored, speed
from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.simulator.tools import ETCD, ETCDUTL, OLDER_ETCD, VERSITYGW
from talos_stacks.simulator.tools.kubernetes import KUBEADM, MINORS, nearest, programs, version_in
from talos_stacks.versions import read_version

START_TIMEOUT = 30.0
"""Seconds."""
KUBEADM_TIMEOUT = 240.0
"""The same with a kubeadm cluster, which comes up first."""

Say = Callable[[str], None]


def start(run: Run, stack: StackFile, say: Say, snapshot: str = "") -> None:
    """Bring the world of ``stack`` up; one that already is stays, with its machines.

    ``snapshot`` is a file that the etcd of a new one starts from.
    """
    check_platform(stack)
    with in_turn(run, say):
        if alive(run):
            say(f"==> the lab of {run.stack} is already up")
            equip(run, stack, binary(PULUMI, say))
            if run.settings()["kubernetes"]:
                control_plane(stack, say)  # an upgrade may lead to another minor version
            tell_ignored(run, say)
            project.add_machines(stack, run)
        else:
            if death := cause_of_death(run):
                say(f"==> the lab of {run.stack} died: {death}; this is a new one")
            begin(run, stack, say, snapshot)
        for each in stack.layers:
            initialise(run, each.name)


def in_turn(run: Run, say: Say) -> AbstractContextManager[None]:
    """Start and end the world of a run one after the other, whoever asks for it."""
    return hold(run.lock("world"), lambda: say(f"==> waiting: another command starts or ends the lab of {run.stack}"))


def begin(run: Run, stack: StackFile, say: Say, snapshot: str = "") -> None:
    """Make the world of ``stack`` anew."""
    sealed = network.choose(stack, say)
    engine, etcd, etcdutl = (binary(tool, say) for tool in (PULUMI, ETCD, ETCDUTL))
    before = given() if stack.kubeadm else {}
    kubernetes = control_plane(stack, say) if stack.kubeadm or chosen("LAB_KUBERNETES") else None
    end(run)  # what a killed run left
    if not sealed:
        network.refuse_taken(stack)
    run.create()
    run.save(
        stack=run.stack,
        root=str(stack.path.parent),
        sealed=sealed,
        outer=namespace.lab_of("self") if sealed else "",
        etcd=str(etcd),
        etcdutl=str(etcdutl),
        object_storage=str(binary(VERSITYGW, say)) if stack.object_storage else "",
        kubernetes=str(kubernetes or ""),
        kubeadm=before,
        kubeadm_etcd=str(binary(OLDER_ETCD, say) if runs_older_etcd(before) else etcd),
        speed=speed(),
        snapshot=snapshot,
    )
    equip(run, stack, engine)
    if stack.kubeadm:
        say(f"==> a kubeadm cluster of {len(stack.kubeadm)} machines comes up first")
    launch(run, KUBEADM_TIMEOUT if stack.kubeadm else START_TIMEOUT)
    if stack.kubeadm:
        hand_over(run, stack, say)
    where = "in a sealed network namespace" if sealed else "on loopback addresses"
    say(f"==> the lab of {run.stack} is up {where}, with {len(stack.hardware())} machines")


def hand_over(run: Run, stack: StackFile, say: Say) -> None:
    """Let the program import the secrets of the kubeadm cluster, which are there now; its machines are the user's."""
    project.write(stack, run, stack.path.parent)
    if not all(old.get("server") for old in stack.kubeadm):
        say("==> when a run asks for one of them to be switched off, do that in another shell:")
        say(f"      .venv/bin/talos-stacks-lab power {run.stack} ADDRESS off")


def equip(run: Run, stack: StackFile, engine: Path) -> None:
    """Write what a command inside finds: plugins, the project, the stack file with lab secrets."""
    plugins.write(run, engine, [each.path for each in stack.layers])
    plugins.share_installed(run)
    run.save(real_plugins=plugins.real_plugins())
    project.write(stack, run, stack.path.parent)


def tell_ignored(run: Run, say: Say) -> None:
    """Say which variables ask for another lab than the one that is up."""
    if settings := ignored(run.settings()):
        ends = f"`make lab-down STACK={run.stack}` ends it"
        say(f"==> {' '.join(settings)} is ignored: this lab was started with other settings; {ends}")


def initialise(run: Run, stack: str) -> None:
    """Make a Pulumi stack of a run, empty, unless it is there."""
    if not list((run.folder / "state").rglob(f"stacks/**/{stack}.json")):
        command = [str(run.bin / "pulumi"), "stack", "init", stack]
        made = subprocess.run(command, env=run.environment(), capture_output=True, text=True, check=False)
        if made.returncode:
            raise LabError(f"pulumi cannot make the stack {stack} in the lab:\n{made.stdout}{made.stderr}".rstrip())


def control_plane(stack: StackFile, say: Say) -> Path:
    """Return the folder with the programs of a real control plane, of the stack's minor version or the nearest."""
    wanted = read_version(stack.kubernetes)
    minor = nearest(wanted.contract) if wanted else MINORS[0]
    folder = programs(minor, say, *([KUBEADM] if stack.kubeadm else []))
    if wanted and minor != wanted.contract:
        there = ", ".join(map(str, MINORS))
        say(f"==> Kubernetes {version_in(folder)} runs in the lab in place of {wanted}: there are {there}")
    return folder


def check_platform(stack: StackFile) -> None:
    """Refuse a stack whose platform nothing here stands in for, and real plugins that are not there."""
    if plugins.missing():
        raise LabError(
            f"LAB_PLUGINS=real: {', '.join(plugins.missing())} is neither on PATH nor in {plugins.installed()}; "
            "install it, or leave LAB_PLUGINS out to use the stand-in"
        )
    if stack.platform not in plugins.PLATFORMS:
        known = ", ".join(plugins.PLATFORMS)
        raise LabError(
            f"{stack.path.name}: the lab has no stand-in for the platform {stack.platform or 'of this stack'}; "
            f"it can rehearse {known}. `make preview STACK={stack.name}` needs no platform."
        )


def launch(run: Run, timeout: float = START_TIMEOUT) -> None:
    """Start the world's process and wait until it listens."""
    with run.log.open("ab") as log:
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", "talos_stacks.simulator.simulation", run.stack],
            cwd="/",
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            env=os.environ | {HOME: str(run.home)},
        )
    run.save(pid=process.pid)
    deadline = time.monotonic() + timeout
    while not run.settings().get("ready"):
        if process.poll() is not None or time.monotonic() > deadline:
            last = run.log.read_text(errors="replace").strip().splitlines()[-8:]
            end(run, keep=True)
            raise LabError("the lab's world did not start:\n  " + "\n  ".join(last or [f"see {run.log}"]))
        time.sleep(0.02)


def is_world(pid: int) -> bool:
    """Tell whether this process is a world of the lab; numbers of ended processes are used again."""
    return "talos_stacks.simulator.simulation" in processes.command_of(pid)


def alive(run: Run) -> bool:
    """Tell whether the run's world is there, answers, and is not about to end."""
    settings = run.settings()
    pid = settings.get("pid")
    if settings.get("ending") or not pid or not is_world(pid):
        return False
    try:
        control.status(at=run.socket)
    except control.ControlError:
        return False
    return True


def cause_of_death(run: Run) -> str:
    """Return how a lab ended that nobody has ended; empty for one that lives, was ended or never was."""
    settings = run.settings()
    if not settings.get("ready") or settings.get("ending") or alive(run):
        return ""
    pid = settings["pid"]
    return f"process {pid} does not answer" if is_world(pid) else f"process {pid} is gone"


def refuse_dead(run: Run) -> None:
    """Raise LabError for a lab that died: its machines are gone, and another one would be without a cluster."""
    if death := cause_of_death(run):
        raise LabError(
            f"the lab of {run.stack} died with its machines: {death}; {run.log} may say why."
            f" `make rehearse STACK={run.stack}` brings a new one up, `make lab-down STACK={run.stack}` removes what is"
            " left"
        )


def stop(run: Run, say: Say, keep: bool = False) -> bool:
    """End the run's world and everything inside it, and remove what it left; return whether there was anything."""
    if not run.folder.exists():
        return False
    with in_turn(run, say):
        return end(run, keep)


def end(run: Run, keep: bool = False) -> bool:
    """Do what ``stop`` does, for who has the turn."""
    settings = run.settings()
    pid = int(settings.get("pid") or 0)
    if pid and is_world(pid):
        run.save(ending=True)  # whoever waits for what runs inside looks at it when that has ended
        others = namespace.inside(pid, str(settings.get("outer", ""))) if settings.get("sealed") else []
        processes.end(others)
        try:
            control.shutdown(at=run.socket)
        except control.ControlError:
            processes.send([pid], signal.SIGTERM)
        processes.wait_until(lambda: not is_world(pid))
        if settings.get("sealed"):
            processes.send(namespace.inside(pid, str(settings.get("outer", ""))), signal.SIGKILL)
        with contextlib.suppress(OSError):  # nothing of it is left
            os.killpg(pid, signal.SIGKILL)
        processes.wait_until(lambda: not is_world(pid))
    existed = run.folder.exists()
    if not keep:
        run.remove()
    return existed
