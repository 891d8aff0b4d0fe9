"""The generated code is current, and its service names and field numbers match Talos."""

import os
from pathlib import Path

import pytest

from talos_stacks.clients.talos.gen import cluster_pb2, cosi_pb2, image_pb2, lifecycle_pb2, machine_pb2, storage_pb2
from tools.protobuf import GENERATED, NO_PROTOC, find_protoc, generate

pytestmark = pytest.mark.slow


@pytest.mark.needs("protoc")
def test_generated_files_are_up_to_date(tmp_path: Path) -> None:
    if not (protoc := find_protoc()):
        (pytest.fail if os.environ.get("CI") else pytest.skip)(NO_PROTOC)
    generated = {file.name: file.read_bytes() for file in generate(protoc, tmp_path)}
    committed = {file.name: file.read_bytes() for file in GENERATED.iterdir() if file.suffix in {".py", ".pyi"}}
    del committed["__init__.py"]
    assert generated.keys() == committed.keys(), "run `make proto`"
    for name, content in generated.items():
        assert committed[name] == content, f"talos_stacks/clients/talos/gen/{name} is out of date; run `make proto`"


def test_service_names_match_talos() -> None:
    modules = (machine_pb2, lifecycle_pb2, image_pb2, storage_pb2, cluster_pb2, cosi_pb2)
    services = {service.full_name for module in modules for service in module.DESCRIPTOR.services_by_name.values()}
    assert services == {
        "machine.MachineService",
        "machine.LifecycleService",
        "machine.ImageService",
        "storage.StorageService",
        "cluster.ClusterService",
        "cosi.resource.State",
    }


def test_wire_format_matches_talos() -> None:
    request = machine_pb2.ApplyConfigurationRequest(
        data=b"x", mode=machine_pb2.ApplyConfigurationRequest.STAGED, dry_run=True
    )
    assert request.SerializeToString() == b"\x0a\x01x\x20\x03\x28\x01"
