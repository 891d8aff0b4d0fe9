"""How a request's paths and shared files are judged. test_take.py uses real commits."""

import json

import pytest

from talos_stacks.engine.pull_request.guard import accepted_changes, render_stacks
from talos_stacks.engine.pull_request.inputs import Link
from talos_stacks.findings import FindingsError
from talos_stacks.topology.stackfile import StackFileError
from tests.e2e.support.small import small_cluster

FILE = "Pulumi.prod.yaml"
BASE = b"versions: { talos: v1.13.8 }\n"


def extending(names, own=""):
    return f"config:\n  talos-stacks:cluster:\n    extends: [{names}]\n    {own}\n".encode()


TARGET = {FILE: extending("base.yaml"), "base.yaml": BASE}


@pytest.fixture
def project(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    for name, content in TARGET.items():
        (tmp_path / name).write_bytes(content)
    return tmp_path


@pytest.mark.parametrize(
    ("files", "fact"), [({}, "commit it"), ({"base.yaml": Link("other.yaml")}, "follows a link")], ids=["gone", "link"]
)
def test_request_cannot_remove_or_link_a_file_that_a_stack_extends(project, files, fact):
    with pytest.raises(StackFileError, match=fact):
        accepted_changes(project, TARGET, {FILE: TARGET[FILE], **files})


def test_file_in_a_submodule_is_read_from_the_checkout(project):
    assert accepted_changes(project, {FILE: TARGET[FILE]}, {FILE: TARGET[FILE]}) == {}


def test_new_file_is_not_written_through_a_link_in_the_checkout(project):
    (project / "shared").symlink_to("pipelines")
    with pytest.raises(StackFileError, match="follows a link"):
        accepted_changes(project, TARGET, TARGET | {FILE: extending("shared/a.yaml"), "shared/a.yaml": BASE})


def test_new_file_below_a_regular_file_needs_review(project):
    (project / "run").touch()
    with pytest.raises(FindingsError, match="no stack extends yet"):
        accepted_changes(project, TARGET, TARGET | {FILE: extending("run/a.yaml"), "run/a.yaml": BASE})


def test_stack_that_the_target_has_broken_stops_only_a_request_that_changes_it(project):
    target = TARGET | {"Pulumi.broken.yaml": extending("missing.yaml")}
    assert accepted_changes(project, target, target | {"patches/all/70-a.yaml": b""}) == {"patches/all/70-a.yaml": b""}
    with pytest.raises(StackFileError, match=r"missing\.yaml"):
        accepted_changes(project, target, target | {"Pulumi.broken.yaml": extending("base.yaml", "name: other")})


def test_linked_stack_file_without_a_target_stops_no_request(project):
    (project / "Pulumi.gone.yaml").symlink_to("stacks/gone")
    target = TARGET | {"Pulumi.gone.yaml": Link("stacks/gone")}
    assert accepted_changes(project, target, target) == {}


def test_ambiguous_value_is_reported_only_if_the_request_adds_it_or_changes_its_stack(project):
    stack = extending("base.yaml", "data: { mode: 0644 }")
    target = TARGET | {FILE: stack}
    assert accepted_changes(project, target, target) == {}
    for change, fact in (({FILE: stack + b"# a comment\n"}, "mode"), ({"base.yaml": b"data: { mask: 022 }"}, "mask")):
        with pytest.raises(FindingsError, match=fact):
            accepted_changes(project, target, target | change)


def test_stack_without_a_cluster_may_have_one_in_its_program_unless_it_has_a_foundation(project):
    (project / FILE).write_text("config: {}\n")
    (project / "Pulumi.base.yaml").write_text("config:\n  talos-stacks:foundation: { name: base }\n")
    assert render_stacks(project) == {"prod": []}


def test_cluster_beside_a_foundation_is_rendered(project):
    config = {"talos-stacks:foundation": {"name": "base"}, "talos-stacks:cluster": small_cluster("bare-metal")}
    (project / FILE).write_text(json.dumps({"config": config}))
    assert [plan.topology.name for plan in render_stacks(project)["prod"]] == ["small"]


def rejected(project, target, request):
    with pytest.raises(FindingsError) as error:
        accepted_changes(project, target, request)
    return [f"{finding.location.file}: {finding.message}" for finding in error.value.findings]


@pytest.mark.parametrize(
    "name",
    [
        "patches/__init__.py",
        "patches/all/__init__.PY",
        "patches/manifests/a.cpython-315-x86_64-linux-gnu.so",
        "patches/__pycache__/a.yaml",
        "patches/.hidden/a.pyc",
        "patches/manifests/a.pth",
        "patches/manifests/a.dist-info/entry_points.txt",
    ],
)
def test_python_file_is_neither_added_nor_changed_nor_removed(project, name):
    existing = TARGET | {name: b"ours"}
    for target, request in ((TARGET, existing), (existing, TARGET | {name: b"theirs"}), (existing, TARGET)):
        assert rejected(project, target, request) == [
            f"{name}: may be Python code, which needs review before a preview"
        ]
    assert accepted_changes(project, existing, existing) == {}


def test_file_that_a_module_links_to_is_code(project):
    (project / "settings.py").symlink_to("patches/manifests/a.txt")
    target = TARGET | {"settings.py": Link("patches/manifests/a.txt")}
    assert "may be Python code" in rejected(project, target, target | {"patches/manifests/a.txt": b""})[0]


@pytest.mark.parametrize(
    ("name", "message"), [("brotli/a.yaml", "brotli: a new folder"), ("a.py/a.yaml", "Python code")]
)
def test_shared_file_starts_no_package(project, name, message):
    (finding,) = rejected(project, TARGET, TARGET | {FILE: extending(name), name: BASE})
    assert message in finding


def test_files_outside_the_layers_are_rejected(project):
    valid = ["README.md", ".gitkeep", "manifests/key.pem", "node/a/70-a.yaml", "platform/proxmox/70-a.yaml"]
    request = TARGET | {f"patches/{name}": b"" for name in valid}
    assert len(accepted_changes(project, TARGET, request)) == len(valid)
    request |= {f"patches/{name}": b"" for name in ("a.yaml", "lib/a", "lib/b", "node/a.yaml", "platform/aws/a.yaml")}
    assert rejected(project, TARGET, request) == [
        "patches/a.yaml: this file applies to no node",
        "patches/lib: unknown folder lib",
        "patches/node/a.yaml: this file applies to no node",
        "patches/platform/aws: unknown folder aws",
    ]
