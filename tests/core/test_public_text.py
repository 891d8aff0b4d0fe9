"""Only what is clearly public stays readable in a command, a value or a log."""

import shlex

import pytest

from talos_stacks.core.secrets.public import public_command


@pytest.mark.parametrize(
    "line",
    [
        "hooks/notify '$(HOOK_CLUSTER) begins'",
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
