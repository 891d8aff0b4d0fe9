"""The BMCs of a lab: sushy-tools' Redfish emulator, with a systems driver for the simulated machines.

sushy-tools is optional, so this module is imported only for a stack that has a BMC.
"""

import asyncio
import hashlib
import logging
import os
import secrets
import ssl
import tempfile
import threading
from collections.abc import Coroutine, Iterable
from functools import partial
from pathlib import Path
from typing import Any
from wsgiref.types import StartResponse, WSGIEnvironment

import bcrypt
from sushy_tools import error
from sushy_tools.emulator.main import app
from sushy_tools.emulator.resources.systems.base import AbstractSystemsDriver
from werkzeug.serving import make_server

from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.image_factory.images import read_label
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.pki import new_ca, server_context
from talos_stacks.simulator.run import Run

_HOST = "127.0.0.1"
_USERNAME = "emulated-operator"
"""Pulumi masks this secret in all output, so it must not be a part of a name or a path."""
_BCRYPT_ROUNDS = 4  # the minimum; the emulator checks the password for every request


class Systems(AbstractSystemsDriver):  # type: ignore[misc]
    """Controls the machines from the emulator's threads. An identity is a machine's UUID, name or address."""

    driver = "<talos-stacks lab>"

    def __init__(self, simulation: Simulation) -> None:
        self._simulation, self._loop = simulation, asyncio.get_running_loop()

    @property
    def systems(self) -> list[str]:
        return list(self._simulation.machines)

    def uuid(self, identity: str) -> str:
        """Return the UUID that Talos reports too."""
        return self._machine(identity).hardware.uuid

    def name(self, identity: str) -> str:
        return self._machine(identity).name

    def get_power_state(self, identity: str) -> str:
        """Return On or Off. A machine that boots nothing is on."""
        return "Off" if self._machine(identity).stage == "off" else "On"

    def set_power_state(self, identity: str, state: str) -> None:
        """Switch the power. A request for the current state does nothing, as with sushy-tools' libvirt driver."""
        if state not in ("On", "ForceOn", "ForceOff"):
            raise error.NotSupportedError(f"the reset type {state} is not simulated")
        machine, is_off = self._act(identity, state), self.get_power_state(identity) == "Off"
        if is_off != (state == "ForceOff"):
            self._call(machine.power_on() if is_off else machine.power_off())

    def get_boot_device(self, identity: str) -> str:
        return "Cd" if self._machine(identity).prefers_cd else "Hdd"

    def set_boot_device(self, identity: str, boot_source: str) -> None:
        """Select the device for all later boots. The emulator does not pass on that an override is for one boot."""
        if boot_source not in ("Cd", "Hdd"):
            raise error.NotSupportedError(f"the boot source {boot_source} is not simulated")
        self._act(identity, boot_source).prefers_cd = boot_source == "Cd"

    def set_boot_image(
        self, identity: str, device: str, boot_image: str | None = None, write_protected: bool = True
    ) -> None:
        """Insert the file that the emulator has downloaded, or eject it. Only a Talos ISO can be booted."""
        label = read_label(Path(boot_image).read_bytes(), "iso") if boot_image else {}
        machine = self._act(identity, "insert" if boot_image else "eject")
        machine.cd = machine.iso_entry(label["version"], label["schematic"]) if label else None

    def _act(self, identity: str, action: str) -> SimulatedMachine:
        """Write an action to the journal, and return its machine."""
        machine = self._machine(identity)
        self._loop.call_soon_threadsafe(partial(machine.record, JournalEvent.BMC_ACTION, what=action))
        return machine

    def _machine(self, identity: str) -> SimulatedMachine:
        async def find() -> object:
            return self._simulation.find(identity)

        if isinstance(machine := self._call(find()), SimulatedMachine):
            return machine
        raise error.NotFound(f"the lab has no machine {identity}")

    def _call[T](self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()


def serve(run: Run, simulation: Simulation) -> dict[str, str]:
    """Serve on a free loopback port until the process exits. Return the URL, the fingerprint and the credentials.

    The emulator is a global of sushy-tools, so a process can call this only once.
    """
    loop, password = asyncio.get_running_loop(), f"lab-{secrets.token_hex(16)}"
    _configure(run, password)
    type(app).systems = Systems(simulation)  # no setting selects a driver from another package
    # Each driver creates its database on first use, which fails as "locked" if two requests get there at once.
    _ = app.indicators, app.vmedia, app.volumes

    def answer(request: WSGIEnvironment, respond: StartResponse) -> Iterable[bytes]:
        record = partial(simulation.journal.record, JournalEvent.BMC_REQUEST)
        loop.call_soon_threadsafe(partial(record, method=request["REQUEST_METHOD"], what=request["PATH_INFO"]))
        body: Iterable[bytes] = app(request, respond)
        return body

    pair = new_ca("talos-stacks lab").issue("bmc", [SERVER_AUTH], hosts=[_HOST])
    server = make_server(_HOST, 0, answer, threaded=True, ssl_context=server_context(pair))
    threading.Thread(target=server.serve_forever, name="bmc", daemon=True).start()
    fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(pair.crt.decode())).hexdigest()
    return {
        "url": f"https://{_HOST}:{server.port}",
        "fingerprint": fingerprint,
        "username": _USERNAME,
        "password": password,
    }


def _configure(run: Run, password: str) -> None:
    folder = run.folder / "bmc"
    folder.mkdir(exist_ok=True)
    digest = bcrypt.hashpw(password.encode(), bcrypt.gensalt(_BCRYPT_ROUNDS)).decode()
    (folder / "users").write_text(f"{_USERNAME}:{digest}\n", encoding="utf-8")
    # The virtual media driver has no settings for the folder of its downloads and for proxies.
    tempfile.tempdir, os.environ["no_proxy"] = str(folder), "*"
    logging.getLogger("werkzeug").setLevel(logging.WARNING)  # the journal has the requests
    app.configure(
        extra_config={
            "SUSHY_EMULATOR_AUTH_FILE": str(folder / "users"),
            "SUSHY_EMULATOR_STATE_DIR": str(folder),
            "SUSHY_EMULATOR_VMEDIA_DEVICES": {"Cd": {"Name": "Virtual CD", "MediaTypes": ["CD", "DVD"]}},
            "SUSHY_EMULATOR_VMEDIA_VERIFY_SSL": str(run.bundle),
        }
    )
