"""Only what is clearly public stays readable in a command, a value or a log."""

import random
import shlex
import string
import uuid

import pytest

from talos_stacks.core.secrets.public import is_public_text, public_command
from talos_stacks.core.secrets.public_log import public_log


@pytest.mark.parametrize(
    "line",
    [
        "hooks/notify '$(HOOK_CLUSTER) begins'",
        "python -m talos_stacks.hooks team_hooks:on_event",
        "kubectl --namespace rook-ceph get pods",
        "kubectl -n rook-ceph exec deploy/rook-ceph-tools -- ceph osd add-noout $(HOOK_NODE)",
        "curl -fsS -H 'Authorization: Bearer $(TOKEN)' --token=$(TOKEN) --max-time 30 https://chat.example.net",
        "sh -c 'echo \"$HOOK_NODE\" && sleep 5'",
    ],
)
def test_program_subcommands_flags_and_variables_stay_readable(line):
    assert public_command(shlex.split(line)) == shlex.split(line)


@pytest.mark.parametrize(
    "arguments",
    [
        "-u admin:hush", "--user admin:hush", "--user=admin:hush", "-phush", "-ahush", "-p hush", "--password hush",
        "--anything=hush", "hush", "'$(HOOK_NODE) hush'", "https://ntfy.example.net/hush", "https://me:hush@example.net",
        "-H 'X-Key: hush'", "--env PW=hush", "-c 'login --pin hush'", "--name hush4x9k2m7q", "--name=a hush",
        "--url https://example.net/hush", "--token=$(TOKEN)hush",
    ],
)  # fmt: skip
def test_argument_that_could_be_a_secret_is_replaced(arguments):
    command = ["notify", *shlex.split(arguments)]
    assert public_command(command) == ["[redacted]" if "hush" in argument else argument for argument in command]


@pytest.mark.parametrize(
    "line",
    [
        'msg="ExecSync cmd from runtime service failed" cmd=["mysqladmin","ping","hush"]',
        r'{"err":"command timed out: \"login hush\" timed out after 1s"}',
        r'{"msg":"Probe failed","output":"denied for hush"}',
        "container &Container{Name:db,Env:[]EnvVar{EnvVar{Name:A,Value:hush,},},} start failed\n\thush",
        r'{"error": "Get \x5c"https://example.net/hush\x5c": EOF"}',
        "Get https://10.0.0.1:6443/api/v1/nodes?anything=hush", "dial me:hush@db", "pull https://hush@example.net",
        "set ANYTHING=hush", "start --anything=hush", "start --password hush", r'{"msg":"got {\"anything\":\"hush\"}"}',
        "the password: is hush", "mysql -phush", "saw hush!word", "saw hushhush1", "saw k3Tz/hush+9Qx7Lm2Pw4",
    ],
)  # fmt: skip
def test_log_loses_what_it_quotes_of_users_text(line):
    shown = public_log(f"{line}\nthe next line")
    assert "hush" not in shown and shown.endswith("\nthe next line")


@pytest.mark.parametrize(
    "line",
    [
        "kern: info: [2026-01-25T10:31:37.694471566Z]: igb 0000:03:00.0 enp3s0: Link is Up 1000 Mbps bc:24:11:0a:ff:09",
        'service[etcd](Failed): failed to pull image "registry.k8s.io/etcd:v3.6.4": not found',
        r'controller failed {"controller": "k8s.NodeApplyController", "error": "Get \"https://10.0.0.1:6443/readyz\""}',
        '{"level":"warn","caller":"v3rpc/watch.go:170","took":"104.3ms","error":"code = Unavailable desc = no leader"}',
        "2026-01-10T13:00:00.123Z command  call    storage7: MachineService/EtcdMemberList -> OK (12 ms)",
    ],
)
def test_ordinary_log_stays_readable(line):
    assert public_log(line, ["storage7"]) == line


@pytest.mark.parametrize("alphabet", [string.ascii_lowercase + string.digits, string.hexdigits])
def test_random_token_is_public_neither_in_a_log_nor_under_the_name_of_a_setting(alphabet):
    generator = random.Random(0)
    tokens = ["".join(generator.choices(alphabet, k=26)) for _ in range(200)]
    tokens += [str(uuid.UUID(int=generator.getrandbits(128))) for _ in range(200)]
    assert [token for token in tokens if token in public_log(f"saw {token}") or is_public_text("name", token)] == []
