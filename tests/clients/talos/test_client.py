import asyncio
import datetime

import pytest

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.errors import redact
from tests.clients.talos import machines
from tests.clients.talos.machines import client
from tests.clients.talos.pki import Authority


async def test_responses_are_decoded_to_typed_values() -> None:
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        version = await machine.version()
        assert (version.tag, version.arch, version.platform) == ("v1.13.9", "amd64", "metal")
        assert await machine.hostname() == "cp-1"
        assert (await machine.services())["etcd"].up
        assert [member.hostname for member in await machine.etcd_members()] == ["cp-1"]
        assert (await machine.etcd_status()).member_id == 0xA1
        assert (await machine.kubeconfig()).startswith("clusters:")
        applied = await machine.apply("machine: {}", mode=ApplyMode.STAGED, dry_run=True)
        assert (applied.mode, applied.details, applied.warnings) == (ApplyMode.STAGED, "applied", ("mind this",))
        assert cluster.machines[0].applied[0].data == b"machine: {}"
        assert cluster.machines[0].applied[0].dry_run


async def test_machine_config_is_returned_as_text() -> None:
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        with pytest.raises(TalosError) as caught:
            await machine.machine_configuration()
        assert caught.value.code is Code.NOT_FOUND
        cluster.machines[0].configuration = b"machine: {type: worker}\n"
        assert await machine.machine_configuration() == "machine: {type: worker}\n"
        cluster.machines[0].configuration = b"\xff\xfe"
        with pytest.raises(TalosError, match="cannot decode the machine config"):
            await machine.machine_configuration()


async def test_proxied_call_raises_the_target_nodes_error() -> None:
    async with machines.cluster(1) as cluster, client(cluster, relay_to="gone", name=None) as machine:
        with pytest.raises(TalosError) as caught:
            await machine.hostname()
        assert cluster.machines[0].metadata["node"] == "gone"
        assert (caught.value.node, caught.value.code) == ("gone", Code.UNAVAILABLE)


async def test_maintenance_mode_works_only_without_credentials() -> None:
    async with machines.cluster(1) as cluster:
        machine = cluster.machines[0]
        pair = Authority("maintenance").server(machine.address)
        async with machines.serve_talos(machine, machines.server_context(None, pair)) as port:
            async with client(cluster, credentials=None, port=port) as insecure:
                assert (await insecure.version()).tag == "v1.13.9"
            async with client(cluster, port=port) as secure:
                with pytest.raises(TalosError) as caught:
                    await secure.version()
        assert caught.value.code is Code.UNAUTHENTICATED
        assert "the node is in maintenance mode or belongs to another cluster" in str(caught.value)


async def test_configured_node_rejects_client_without_credentials() -> None:
    async with machines.cluster(1) as cluster, client(cluster, credentials=None) as insecure:
        with pytest.raises(TalosError, match="the node is already configured: use its cluster's credentials"):
            await insecure.version()


async def test_credentials_of_another_cluster_are_rejected() -> None:
    other = Authority()
    admin = other.client()
    async with machines.cluster(1) as cluster:
        foreign = Credentials(cluster.authority.pem, admin.crt, admin.key)
        async with client(cluster, credentials=foreign) as machine:
            with pytest.raises(TalosError, match="the node does not accept these credentials"):
                await machine.version()


@pytest.mark.parametrize(
    ("address", "age", "hint"),
    [
        ("127.7.0.99", 0, "add the address to machine.certSANs"),
        ("127.7.0.1", 5, "compare the node's clock with the local clock"),
        ("127.7.0.1", -5, "compare the node's clock with the local clock"),
    ],
)
async def test_server_certificate_must_match_address_and_time(address: str, age: int, hint: str) -> None:
    async with machines.cluster(1) as cluster:
        pair = cluster.authority.server(address, age=datetime.timedelta(days=age))
        context = machines.server_context(cluster.authority, pair)
        async with machines.serve_talos(cluster.machines[0], context) as port, client(cluster, port=port) as machine:
            with pytest.raises(TalosError, match=hint) as caught:
                await machine.version()
    assert caught.value.code is Code.UNAUTHENTICATED


async def test_refused_connection_has_a_hint() -> None:
    async with machines.cluster(1) as cluster, client(cluster, port=1) as machine:
        with pytest.raises(
            TalosError, match=r"no connection to 127\.7\.0\.1:.*check that the machine is powered on"
        ) as caught:
            await machine.version()
    assert caught.value.refused and not caught.value.may_have_taken_effect


async def test_client_reconnects_after_a_call_times_out() -> None:
    async with machines.cluster(1) as cluster, client(cluster, timeout=60.0) as machine:
        await machine.version()
        forever, machine._timeout = asyncio.Event(), 0.1
        cluster.machines[0].before = lambda call: forever.wait()
        with pytest.raises(TalosError, match=r"no response from 127\.7\.0\.1:\d+ within 0.1 s") as caught:
            await machine.version()
        assert caught.value.code is Code.DEADLINE_EXCEEDED and caught.value.may_have_taken_effect
        cluster.machines[0].before = lambda call: None
        machine._timeout = 60.0
        assert (await machine.version()).tag == "v1.13.9"


async def test_stalled_tls_handshake_times_out() -> None:
    async with machines.cluster(1) as cluster:
        done = asyncio.Event()

        async def silent(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await done.wait()
            writer.close()

        async with await asyncio.start_server(silent, "127.7.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            async with client(cluster, port=port, timeout=0.1) as machine:
                with pytest.raises(TalosError) as caught:
                    await machine.version()
            done.set()
    assert caught.value.code is Code.DEADLINE_EXCEEDED and not caught.value.may_have_taken_effect


async def test_client_stays_usable_after_a_dropped_call() -> None:
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        with pytest.raises(TalosError, match="closed the connection during the call") as caught:
            await machine.reboot()
        assert caught.value.may_have_taken_effect
        assert (await machine.version()).tag == "v1.13.9"


async def test_grpc_error_keeps_its_code_and_message() -> None:
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        with pytest.raises(TalosError) as caught:
            await machine.bootstrap()
    assert str(caught.value) == "cp-1: etcd data directory is not empty (ALREADY_EXISTS)"


async def test_empty_response_and_broken_archive_raise_talos_error() -> None:
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        with pytest.raises(TalosError, match="the response is empty"):
            await machine.reset()
        for broken in (
            b"",
            b"not an archive",
            machines.archive("x", name="other"),
            cluster.machines[0].kubeconfig[:60],
        ):
            cluster.machines[0].kubeconfig = broken
            with pytest.raises(TalosError, match="the Kubeconfig response is not an archive with a kubeconfig"):
                await machine.kubeconfig()


async def test_broken_stream_yields_received_data_then_raises() -> None:
    chunks: list[bytes] = []
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        with pytest.raises(TalosError, match="etcd stopped"):
            async for chunk in machine.etcd_snapshot():
                chunks.append(chunk)
    assert chunks == [b"first"]


async def test_cancellation_reaches_the_caller() -> None:
    called, forever = asyncio.Event(), asyncio.Event()

    async def hang() -> None:
        called.set()
        await forever.wait()

    async with machines.cluster(1) as cluster, client(cluster) as machine:
        cluster.machines[0].before = lambda call: hang()
        task = asyncio.create_task(machine.version())
        await called.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("key -----BEGIN X-----\nabc\n-----END X----- end", "key [redacted] end"),
        ("cut -----BEGIN EC PRIVATE KEY-----\nabc", "cut [redacted]"),
        ("needs a reboot\ndiff:\n--- a\n+++ b\n@@ -1 +1 @@\n+  PASSWORD: short\n", "needs a reboot diff: [redacted]"),
        ("token abcdef.0123456789abcdef is bad", "token [redacted] is bad"),
        ("cannot unmarshal !!str `Zm9v` into int", "cannot unmarshal !!str [redacted] into int"),
        ("secret WJsWyzGt9IKBSwmIR2GO4tVnUTTeF4SPvJpV3l9gWSA= x", "secret [redacted] x"),
        ("/var/lib/etcd/member/snap/db/of/some/length/here", "/var/lib/etcd/member/snap/db/of/some/length/here"),
        ("installer/" + "0a" * 32, "installer/" + "0a" * 32),
    ],
)
def test_secrets_are_redacted_from_node_messages(text: str, expected: str) -> None:
    assert redact(text) == expected
