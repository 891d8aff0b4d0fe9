"""Golden output for a realistic cluster. `corp/` was written by kubeadm v1.35.4 and then manually edited."""

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx

from talos_stacks.cli.commands.kubeadm import preflight as command
from talos_stacks.cli.commands.kubeadm.transcribe import format_report
from talos_stacks.clients.kubernetes import Client
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.convert import convert
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, preflight
from talos_stacks.migration.kubeadm_inputs import from_files

CORP = Path(__file__).parent / "corp"
FOLDER = Path(__file__).parents[2] / "golden" / "kubeadm"


def generate() -> dict[Path, str]:
    """Return the generated stack files and the output of both commands, by golden file path."""
    objects, talos = from_files([str(CORP)]), Version(1, 13, 9)
    conversion = convert(objects, "corp", talos, "bare-metal", {})
    report = preflight(
        objects, MigrationTarget(talos, datetime(2026, 12, 1, tzinfo=UTC)), {"local-volume@scratch": "a cache"}
    )
    outputs = {"transcribe.txt": format_report(conversion), "preflight.txt": command.format_report(report)}
    texts = {name: "\n".join(output).replace(f"{CORP}/", "") + "\n" for name, output in outputs.items()}
    return {FOLDER / name: text for name, text in {**conversion.files, **texts}.items()}


def objects(path: Path) -> list[Any]:
    """Return the objects in a file, including the items of lists."""
    documents = load(path.read_text())
    return [item for value in documents for item in (value["items"] if value["kind"] == "List" else [value])]


def mock_api_client(namespace: dict[str, Any] | None = None) -> Client:
    """Return a client for a mock API of the cluster. Only ``namespace``, which is kube-system, can be patched."""
    documents = [item for path in sorted(CORP.rglob("*.yaml")) for item in objects(path)]

    def respond(request: httpx.Request) -> httpx.Response:
        *_, plural, name = ["", *request.url.path.split("/")]
        if namespace is not None and (plural, name) == ("namespaces", "kube-system"):
            if request.method == "PATCH":
                namespace["metadata"] |= json.loads(request.content)["metadata"]
            return httpx.Response(200, json=namespace)
        assert request.method == "GET"
        if plural == "configmaps":
            matches = [item for item in documents if item["kind"] == "ConfigMap" and item["metadata"]["name"] == name]
            return (
                httpx.Response(200, json=matches[0]) if matches else httpx.Response(404, json={"message": "not found"})
            )
        kind = next((item["kind"] for item in documents if f"{item['kind'].lower()}s" == name), "Other")
        items = [
            {key: value for key, value in item.items() if key != "kind"} for item in documents if item["kind"] == kind
        ]
        return httpx.Response(200, json={"kind": f"{kind}List", "items": items})

    client = Client("https://127.0.0.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://127.0.0.1:6443")
    return client
