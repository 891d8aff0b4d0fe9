"""What becomes of a realistic cluster: `corp/` is what kubeadm v1.35.4 has written, and somebody has edited."""

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx

from talos_stacks.cli.kubeadm import preflight as command
from talos_stacks.cli.kubeadm.reading import from_files
from talos_stacks.cli.kubeadm.transcribe import lines
from talos_stacks.clients.kubernetes import Client
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.convert import transcribe
from talos_stacks.migration.kubeadm.preflight import Plan, preflight
from talos_stacks.versions import Version

CORP = Path(__file__).parent / "corp"
FOLDER = Path(__file__).parents[2] / "golden" / "kubeadm"


def made() -> dict[Path, str]:
    """The files of the stack, and what the commands say."""
    objects, talos = from_files([str(CORP)]), Version(1, 13, 9)
    found = transcribe(objects, "corp", talos, "bare-metal", {})
    report = preflight(objects, Plan(talos, datetime(2026, 12, 1, tzinfo=UTC)), {"local-volume@scratch": "a cache"})
    said = {"said.txt": lines(found), "preflight.txt": command.lines(report)}
    texts = {name: "\n".join(each).replace(f"{CORP}/", "") + "\n" for name, each in said.items()}
    return {FOLDER / name: text for name, text in {**found.files, **texts}.items()}


def objects(path: Path) -> list[Any]:
    """The objects in a file of the cluster, those in lists too."""
    found = load(path.read_text())
    return [each for value in found for each in (value["items"] if value["kind"] == "List" else [value])]


def living(namespace: dict[str, Any] | None = None) -> Client:
    """The API of that cluster; ``namespace`` is kube-system, which alone can be changed."""
    found = [each for path in sorted(CORP.rglob("*.yaml")) for each in objects(path)]

    def answer(request: httpx.Request) -> httpx.Response:
        *_, plural, name = ["", *request.url.path.split("/")]
        if namespace is not None and (plural, name) == ("namespaces", "kube-system"):
            if request.method == "PATCH":
                namespace["metadata"] |= json.loads(request.content)["metadata"]
            return httpx.Response(200, json=namespace)
        assert request.method == "GET"
        if plural == "configmaps":
            named = [each for each in found if each["kind"] == "ConfigMap" and each["metadata"]["name"] == name]
            return httpx.Response(200, json=named[0]) if named else httpx.Response(404, json={"message": "not found"})
        kind = next((each["kind"] for each in found if f"{each['kind'].lower()}s" == name), "Other")
        items = [{key: value for key, value in each.items() if key != "kind"} for each in found if each["kind"] == kind]
        return httpx.Response(200, json={"kind": f"{kind}List", "items": items})

    client = Client("https://127.0.0.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(answer), base_url="https://127.0.0.1:6443")
    return client
