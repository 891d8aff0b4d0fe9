"""A hook as a real process."""

import asyncio
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from talos_stacks.clients.proxy_rules import is_direct
from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.engine.processes import is_running
from talos_stacks.lifecycle.hooks import command
from talos_stacks.lifecycle.hooks.spec import Kubeconfig
from talos_stacks.topology.hooks import VARIABLES
from tests.waiting import eventually

EVENT = dict.fromkeys(VARIABLES, "") | {"HOOK_NAME": "beforeNode", "HOOK_NODE": "w1", "HOOK_REASON": "upgrade"}
START_CHILD = "sleep 600 & echo $! >child"
REPORT = (
    "import json, os, sys; path = os.environ['KUBECONFIG'];"
    " json.dump([sys.argv[1:], dict(os.environ), open(path).read()], open('seen', 'w'))"
)


@pytest.fixture(autouse=True)
def project(tmp_path):
    with command.FOLDER.using(tmp_path):
        yield tmp_path


async def outcome(*arguments, timeout=60):
    kubeconfig = Kubeconfig("the kubeconfig", "https://[2001:db8::1]:6443")
    return await command.run(arguments, EVENT, {"WEBHOOK": "secret-of-the-hook-test"}, kubeconfig, timeout)


async def run(*arguments, timeout=60):
    return (await outcome(*arguments, timeout=timeout)).failure


async def test_hook_gets_its_arguments_as_text_and_only_its_own_secrets(project, monkeypatch):
    for name in ("PULUMI_CONFIG", "PULUMI_CONFIG_PASSPHRASE", "TALOS_STACKS_ROSTER", "TALOSCONFIG", "CHAT"):
        monkeypatch.setenv(name, "value")
    unchanged = "$(id); $HOME * $(PULUMI_CONFIG) $(WEBHOOK)"
    assert await run("python", "-c", REPORT, "$(CHAT)=$(HOOK_NODE)", unchanged, "$(KUBECONFIG)") == ""
    arguments, environment, kubeconfig = json.loads((project / "seen").read_text())
    assert (arguments, kubeconfig) == (["value=w1", unchanged, environment["KUBECONFIG"]], "the kubeconfig")
    assert [name for name, value in environment.items() if value == "value"] == ["CHAT"]
    assert environment["WEBHOOK"] == "secret-of-the-hook-test"
    assert EVENT.items() <= environment.items() and not Path(environment["KUBECONFIG"]).exists()


async def test_output_is_kept_apart_from_the_failure_and_without_known_secrets(log_file):
    add_secrets(["secret-of-the-hook-test"])
    failed = await outcome("sh", "-c", 'echo "posting to $WEBHOOK" >&2; exit 3')
    assert failed.failure == "it exited with code 3" and "posting" not in log_file.read_text()
    assert failed.output.startswith("posting to ") and "secret-of" not in failed.output


async def test_hook_reaches_its_api_server_without_the_proxy(project, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "intranet.example")
    assert await run("python", "-c", REPORT) == ""
    _, environment, _ = json.loads((project / "seen").read_text())
    hosts = ("2001:db8::1", "intranet.example", "chat.example")
    assert [is_direct(host, "6443", environment["NO_PROXY"]) for host in hosts] == [True, True, False]


def child_of_hook(project):
    file = project / "child"
    return int(eventually(lambda: file.exists() and file.read_text(), what="the hook's child"))


async def test_timeout_ends_the_children_of_a_hook_too(project):
    assert "it was killed after" in await run("sh", "-c", f"{START_CHILD}; wait", timeout=0.5)
    child = (project / "child").read_text() if (project / "child").exists() else ""
    eventually(lambda: not child or not is_running(int(child)), what="the end of the child")


async def test_timeout_holds_without_the_watchdog(monkeypatch):
    monkeypatch.setattr(command, "watchdog", lambda *_: subprocess.Popen(["true"]))
    assert "it was killed after" in await asyncio.wait_for(run("sleep", "90", timeout=0.01), 60)


async def test_cancellation_ends_the_children_of_a_hook_too(project):
    hook = asyncio.create_task(run("sh", "-c", f"{START_CHILD}; wait"))
    child = await asyncio.to_thread(child_of_hook, project)
    hook.cancel()
    await asyncio.wait([hook])
    eventually(lambda: not is_running(child), what="the end of the child")


def test_hook_does_not_outlive_a_run_that_is_killed(project):
    hook = ["sh", "-c", f"{START_CHILD}; wait"]
    script = (
        "import asyncio; from talos_stacks.lifecycle.hooks import command, spec;"
        f" asyncio.run(command.run({hook}, {{}}, {{}}, spec.Kubeconfig(), 600))"
    )
    with subprocess.Popen([sys.executable, "-c", script], cwd=project, start_new_session=True) as process:
        try:
            child, started = child_of_hook(project), psutil.Process(process.pid).children
            eventually(lambda: sum(os.getsid(one.pid) == one.pid for one in started()) == 2, what="the watchdog")
        finally:
            os.killpg(process.pid, signal.SIGKILL)
    eventually(lambda: not is_running(child), what="the end of the child")


async def test_background_process_of_a_finished_hook_goes_on(project):
    os.mkfifo(project / "go")
    assert await run("sh", "-c", "(read line <go; echo $line >done) &") == ""
    with (project / "go").open("r+b", buffering=0) as pipe:
        pipe.write(b"sent\n")
        eventually((project / "done").exists, what="the background process")


async def test_path_starts_at_the_project(project):
    script = project / "hooks/silence"
    script.parent.mkdir()
    script.write_text("#!/bin/sh\nexit 7\n")
    commands = {"afterNode": ["hooks/silence"]}
    assert "chmod +x" in str(*command.find_missing(commands))
    assert await run("hooks/silence") == "cannot start hooks/silence: Permission denied"
    script.chmod(0o755)
    assert list(command.find_missing(commands)) == [] and await run("hooks/silence") == "it exited with code 7"
    for text in (b"#!/bin/sh\r\nexit 0\r\n", b"exit 0\n"):
        script.write_bytes(text)
        assert (await run("hooks/silence")).endswith("a first line such as #!/bin/sh, and LF line endings")


async def test_python_is_that_of_the_project(project):
    assert await run("python", "-c", f"import sys; assert sys.executable == {sys.executable!r}") == ""
    (project / ".venv/bin").mkdir(parents=True)
    (project / ".venv/bin/python").symlink_to("/bin/false")
    assert await run("python") == "it exited with code 1"


@pytest.mark.parametrize("prefix", ["", "async "])
async def test_function_gets_the_event_and_fails_by_raising(project, prefix):
    (project / "team.py").write_text(f"{prefix}def check(event):\n    raise ValueError(event.node + event.reason)\n")
    assert (await outcome("python", "-m", "talos_stacks.hooks", "team:check")).output.endswith(
        "ValueError: w1upgrade\n"
    )
