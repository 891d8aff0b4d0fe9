"""The errors and tasks of the Proxmox VE client."""

import httpx
import pytest

from talos_stacks.clients.proxmox import Client, ProxmoxError

TASK = "UPID:pve1:00000453:0001D029:6B35AA64:qmmove:125:talos-stacks@pve!pulumi:"


def client_with(*answers):
    """Return a client that gets these answers in turn, and the last one again and again."""
    remaining = list(answers)

    def respond(request):
        answer = remaining.pop(0) if len(remaining) > 1 else remaining[0]
        if isinstance(answer, Exception):
            raise answer
        return answer if isinstance(answer, httpx.Response) else httpx.Response(200, json={"data": answer})

    client = Client("https://pve.invalid", "token", insecure=True)
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://pve.invalid")
    return client


async def test_rejected_parameter_is_reported_with_its_reason():
    errors = {"storage": "storage 'local' does not support vm images"}
    body = {"data": None, "errors": errors, "message": "Parameter verification failed.\n"}
    with pytest.raises(ProxmoxError, match=r"failed\. storage: storage 'local' does not support vm images"):
        await client_with(httpx.Response(400, json=body)).run_task("pve1", "POST", "/move_disk", 0)


async def test_long_failure_keeps_its_reason_and_names_the_task():
    status = {"status": "stopped", "exitstatus": f"copy failed: command '{'x' * 900}' failed: No space left on device"}
    with pytest.raises(ProxmoxError, match=rf"copy failed: .*No space left on device \(task {TASK}\)"):
        await client_with(TASK, status).run_task("pve1", "POST", "/move_disk", 0)


async def test_failed_poll_is_repeated():
    failed = {"status": "stopped", "exitstatus": "the result"}
    with pytest.raises(ProxmoxError, match="the result"):
        await client_with(TASK, httpx.Response(595), httpx.ReadTimeout(""), failed).run_task("pve1", "POST", "/", 0)


async def test_task_without_an_answer_or_an_end_is_named(monkeypatch):
    with pytest.raises(ProxmoxError, match=f"the task {TASK} may still run") as caught:
        await client_with(TASK, httpx.ReadTimeout("")).run_task("pve1", "POST", "/move_disk", 0)
    assert caught.value.is_unanswered
    monkeypatch.setattr("talos_stacks.clients.proxmox._TASK_LIMIT", -1)
    with pytest.raises(ProxmoxError, match=f"the task {TASK} still runs"):
        await client_with(TASK, {"status": "running"}).run_task("pve1", "POST", "/move_disk", 0)
