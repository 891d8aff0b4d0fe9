"""A server with its own CA that answers like a machine in maintenance mode, and records the configs that it gets."""

import contextlib
import ssl
from datetime import UTC, datetime, timedelta

from cryptography.hazmat.primitives.asymmetric import ed25519
from grpclib.const import Handler
from grpclib.server import Server

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.pki import SERVER_AUTH, issue_certificate, subject_name
from talos_stacks.simulator.machine.api.dispatch import METHODS


class Impostor:
    def __init__(self):
        self.calls, self.config_bytes = [], 0

    def __mapping__(self):
        names = ("/Version", "/Disks", "/ApplyConfiguration", "/Kubeconfig")
        return {path: self._handler(path) for path in METHODS if path.endswith(names)}

    def _handler(self, path):
        method = METHODS[path]

        async def answer(stream):
            self.calls.append(path.rpartition("/")[2])
            self.config_bytes += len(getattr(await stream.recv_message(), "data", b""))
            await stream.send_message(method.reply_type(messages=[{}]))

        return Handler(answer, method.cardinality, method.request_type, method.reply_type)


@contextlib.asynccontextmanager
async def impostor_at(address):
    key, ca = ed25519.Ed25519PrivateKey.generate(), generate_secrets("v1.6").os
    validity = {"now": datetime.now(UTC), "lifetime": timedelta(hours=1)}
    pair = issue_certificate(ca, key, subject_name("other"), [SERVER_AUTH], hosts=[address], **validity)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_alpn_protocols(["h2"])
    tls.load_identity(context, pair.crt.encode(), pair.key.encode())
    impostor = Impostor()
    with contextlib.closing(Server([impostor], status_details_codec=NoDetails())) as server:
        await server.start(address, TALOS_API_PORT, ssl=context)
        yield impostor
