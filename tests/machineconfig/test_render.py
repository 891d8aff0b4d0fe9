"""Rendering the patches of a node."""

import os
from pathlib import Path

import pytest

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.final_config import generate_args, sizing_bundle
from talos_stacks.machineconfig.placeholder import with_markers
from talos_stacks.machineconfig.templates.limits import MAX_OUTPUT_LENGTH, MAX_STEPS
from talos_stacks.topology import ROLES, Role
from tests.machineconfig.stacks import RenderingError, raw, render_cluster, render_errors, rendered, stack, write
from tests.versions import TALOS


def texts(root: Path, **changes: object) -> list[str]:
    return [patch.text for patch in rendered(stack(**changes), "cp1", root)]


def test_layers_apply_from_all_to_node(tmp_path: Path) -> None:
    folders = ["node/cp1", "platform/proxmox", "zone/dc1", "role/controlplane", "controlplane", "all"]
    folders += ["worker", "role/worker", "zone/dc2", "node/w1"]
    write(tmp_path, {f"{folder}/10-a.yaml": f"machine: {{env: {{a: {folder}}}}}\n" for folder in folders})
    node = {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "zone": "dc1"}
    topology = stack(zones={"dc1": {}, "dc2": {}}, nodes=[node | {"cores": 4, "memory": 8192}])
    sources = [patch.source for patch in rendered(topology, "cp1", tmp_path)]
    assert sources == [
        "all/10-a.yaml",
        "controlplane/10-a.yaml",
        "role/controlplane/10-a.yaml",
        "zone/dc1/10-a.yaml",
        "platform/proxmox/10-a.yaml",
        "node/cp1/10-a.yaml",
    ]


def test_custom_role_gets_its_own_layer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(ROLES, "storage", Role("storage", "worker", "storage nodes"))
    files = [f"{folder}/10-a.yaml.j2" for folder in ("all", "worker", "role/storage", "role/worker", "controlplane")]
    write(tmp_path, dict.fromkeys(files, "machine: {env: {a: {{ node.role }}-{{ node.machine_type }}}}\n"))
    nodes = [*raw()["nodes"], raw()["nodes"][1] | {"name": "s1", "role": "storage", "address": "192.168.1.123"}]
    topology = stack(nodes=nodes)
    patches = rendered(topology, "s1", tmp_path)
    assert [patch.source.rpartition("/")[0] for patch in patches] == ["all", "worker", "role/storage"]
    assert patches[0].text == "machine: {env: {a: storage-worker}}\n"
    assert [node.name for node in topology.workers] == ["w1", "s1"]
    assert generate_args(topology, topology.node("s1"), (), sizing_bundle()).machine_type == "worker"
    assert [patch.source for patch in rendered(topology, "w1", tmp_path)][-1] == "role/worker/10-a.yaml.j2"


def test_number_orders_patches_within_a_layer(tmp_path: Path) -> None:
    write(tmp_path, {"all/20-a.yaml": "machine: {}\n", "all/03-z.yaml.j2": "machine: {}\n", "all/10-m.yaml": "a: b\n"})
    sources = [patch.source for patch in rendered(stack(), "cp1", tmp_path)]
    assert sources == ["all/03-z.yaml.j2", "all/10-m.yaml", "all/20-a.yaml"]


def test_missing_folder_is_not_an_error(tmp_path: Path) -> None:
    assert rendered(stack(), "cp1", tmp_path / "nothing") == ()


def test_plain_file_is_used_verbatim(tmp_path: Path) -> None:
    text = "# {{ x }} ${HOME} $patch\nmachine:\n  env: {a: '{% y', b: off, c: 010, d: 2024-01-01}\n"
    write(tmp_path, {"all/10-a.yaml": text})
    assert texts(tmp_path) == [text]


def test_rendering_changes_only_template_expressions(tmp_path: Path) -> None:
    write(
        tmp_path,
        {"all/10-a.yaml.j2": "machine:\n  env: {a: {{ node.name }}, b: off, c: 'bc:24:11:aa:00:01', d: $HOME}\n"},
    )
    assert texts(tmp_path) == ["machine:\n  env: {a: cp1, b: off, c: 'bc:24:11:aa:00:01', d: $HOME}\n"]


def test_file_can_hold_several_documents(tmp_path: Path) -> None:
    text = "machine: {}\n---\napiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\n"
    write(tmp_path, {"all/10-a.yaml": text})
    assert texts(tmp_path) == [text]


@pytest.mark.parametrize(
    "text", ["", "\n", "# nothing for this role\n", "{% if false %}a: b{% endif %}\n", "---\n# a\n---\n"]
)
def test_empty_or_comment_only_patch_is_left_out(tmp_path: Path, text: str) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": text})
    assert texts(tmp_path) == []


def test_patch_always_ends_with_a_newline(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml": "machine:{}"})
    assert texts(tmp_path) == ["machine:{}\n"]


def test_undefined_variable_error_has_file_line_and_node(tmp_path: Path) -> None:
    write(tmp_path, {"controlplane/10-x.yaml.j2": "machine:\n  network:\n    a: [{{ node.ip6 }}/64]\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert (finding.location.file, finding.location.line, finding.location.nodes) == (
        "patches/controlplane/10-x.yaml.j2",
        3,
        ("cp1",),
    )
    assert finding.message.startswith("node has no ip6")


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ("node.adress", 'node has no adress (did you mean "address"?)'),
        ("nodes.name", 'nodes is not defined (did you mean "node"?)'),
        ("cluster.network.namservers", 'cluster.network has no namservers (did you mean "nameservers"?)'),
        ("node.data.sit", 'node.data has no sit (did you mean "site"?)'),
    ],
)
def test_similar_variable_name_is_suggested(tmp_path: Path, expression: str, message: str) -> None:
    write(tmp_path, {"all/10-x.yaml.j2": f"a: {{{{ {expression} }}}}\n"})
    node = {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "data": {"site": "a"}}
    topology = stack(nodes=[node | {"cores": 4, "memory": 8192, "diskSize": 40}])
    assert render_errors(topology, "cp1", tmp_path)[0].message == message


TOO_LARGE = f"produces more than the patch limit of {MAX_OUTPUT_LENGTH} characters"
TOO_LONG = f"takes more than the template limit of {MAX_STEPS} steps"


@pytest.mark.parametrize("text", ["{{ 'ab' * 3 }}", "{{ 2 ** 6 }}", "{{ 6 * 7 }}", "{{ 7 % 4 }}"])
def test_small_arithmetic_is_allowed(tmp_path: Path, text: str) -> None:
    write(tmp_path, {"all/10-x.yaml.j2": f"a: {text}\n"})
    results = {"ababab", "64", "42", "3"}
    assert texts(tmp_path)[0].removeprefix("a: ").strip() in results


@pytest.mark.parametrize(
    ("template", "line", "message"),
    [
        ("a: 1\nb: {{ node.zone }}\n", 2, "node.zone has no value"),
        ("a: {{ node.name }}-{{ node.zone }}\n", 1, "one of `node.name` and `node.zone` has no value"),
        ("a: {{ cluster.network.nodes }}\n", 1, "cluster.network.nodes is a list or a map"),
        ("a: {{ cluster.network }}\n", 1, "cluster.network has no text form"),
        ("a: {{ node.name + 1 }}\n", 1, "node.name + 1 fails (TypeError)"),
        ("a: 1\n{% if x %}\n{% endif %}\n", 2, "x is not defined"),
        ("a: {{ .Values }}\n", 1, "unexpected '.'"),
        ('{% include "all/10-x.yaml.j2" %}\n', 1, "include would load another file as a template"),
        ("a: 1\n{{ 1 / 0 }}\n", 2, "1 / 0 fails (ZeroDivisionError)"),
        ("a: 1\n{{ 'x' * 10**10 }}\n", 2, f"'x' * 10**10 {TOO_LARGE}"),
        ("{{ 10**9 * [node.name] }}\n", 1, f"10**9 * [node.name] {TOO_LARGE}"),
        ("{{ 9 ** 9999999 }}\n", 1, f"9 ** 9999999 {TOO_LARGE}"),
        ("{{ '%99999999d' % 1 }}\n", 1, "'%99999999d' % 1 uses % formatting"),
        ("{% for i in range(10 ** 8) %}\n{% endfor %}\n", 1, f"for i in range(10 ** 8) {TOO_LONG}"),
        (
            "{% for i in range(9000) %}{% for j in range(9000) %}\n  - {{ j }}\n{% endfor %}{% endfor %}\n",
            1,
            f"one of `for i in range(9000)` and `for j in range(9000)` {TOO_LONG}",
        ),
    ],
)
def test_template_error_has_its_line(tmp_path: Path, template: str, line: int | None, message: str) -> None:
    write(tmp_path, {"all/10-x.yaml.j2": template})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.location.line == line
    assert finding.message == message


def test_all_errors_of_a_node_are_reported_together(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": "{{ x }}", "all/note.txt": "", "controlplane/10-b.yaml.j2": "{{ y }}"})
    assert [finding.location.file for finding in render_errors(stack(), "cp1", tmp_path)] == [
        "patches/all/note.txt",
        "patches/all/10-a.yaml.j2",
        "patches/controlplane/10-b.yaml.j2",
    ]


def test_error_shared_by_nodes_is_reported_once(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": "{{ x }}"})
    topology = stack()
    with pytest.raises(RenderingError) as error:
        render_cluster(topology, root=tmp_path)
    assert str(error.value) == (
        "patches/all/10-a.yaml.j2:1 (cp1, w1): x is not defined; available names: node, cluster, facts, secret, include"
    )


def test_numbers_and_booleans_render_as_yaml(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": "a: {{ node.cores }}\nb: {{ 1.5 }}\nc: {{ cluster.network.discovery }}\n"})
    assert [patch.text for patch in rendered(stack(), "cp1", tmp_path)] == ["a: 4\nb: 1.5\nc: true\n"]


@pytest.mark.parametrize(
    "name",
    [
        "10-a.yaml~",
        "10-a.yaml.~1~",
        "#10-a.yaml#",
        ".10-a.yaml.swp",
        "Thumbs.db",
        "Desktop.ini",
        "10-a.yaml:Zone.Identifier",
    ],
)
def test_editor_backup_is_ignored(tmp_path: Path, name: str) -> None:
    write(tmp_path, {f"all/{name}": "old: 1\n", name: "old: 1\n", "all/10-a.yaml": "machine: {}\n"})
    assert [patch.text for patch in rendered(stack(), "cp1", tmp_path)] == ["machine: {}\n"]


def test_patches_apply_by_number_and_then_by_name(tmp_path: Path) -> None:
    numbered = ["1-a.yaml", "09_b.yml", "10-Net.yaml", "10-net.yaml.j2", "70.yaml", "99.last.yaml", "100-a.yaml"]
    others = ["10.0.0.11.yaml", "10gbe.yaml", "CNI.YAML", "a b.json", "cp.patch", "dns.patch.yaml", "my_disk.yml.j2"]
    write(tmp_path, {f"all/{name}": "machine: {}\n" for name in (*others, *numbered, "README.md")})
    write(tmp_path, {"controlplane/00-a.yaml": "machine: {}\n"})
    expected = [*(f"all/{name}" for name in (*numbered, *others)), "controlplane/00-a.yaml"]
    assert [patch.source for patch in rendered(stack(), "cp1", tmp_path)] == expected


@pytest.mark.parametrize("name", ["network", "10-a.yaml.bak", "a.yaml.orig", "a.yaml.tpl", "a.j2", "a\x1b.yaml"])
def test_invalid_patch_name_is_rejected(tmp_path: Path, name: str) -> None:
    write(tmp_path, {f"all/{name}": "machine: {}\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.message == f"{name} is not a valid patch name"
    assert "end its name with .yaml" in finding.hint
    (tmp_path / "all" / name).rename(tmp_path / "all/a.yaml")
    assert len(rendered(stack(), "cp1", tmp_path)) == 1


def test_unknown_folder_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, {"controlplanes/10-a.yaml": "machine: {}\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert str(finding) == "patches/controlplanes: unknown folder controlplanes; rename it to controlplane"


@pytest.mark.parametrize("name", ["10-a.yaml", "node/10-a.yaml.j2", "zone/a.yml", "notes.txt", "platform/a"])
def test_file_outside_the_layers_is_rejected(tmp_path: Path, name: str) -> None:
    write(tmp_path, {name: "machine: {}\n", "README.md": "", "node/README.md": ""})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert str(finding) == (
        f"patches/{name}: this file applies to no node; move it to all/, controlplane/, worker/,"
        " role/<role>/, zone/<zone>/, platform/<kind>/, stack/<stack>/ or node/<name>/"
    )


def test_unknown_platform_folder_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, {"platform/baremetal/10-a.yaml": "machine: {}\n", "platform/bare-metal/10-a.yaml": "a: b\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert str(finding) == "patches/platform/baremetal: unknown folder baremetal; rename it to bare-metal"


@pytest.mark.parametrize("place", ["all/10-a.yaml", "node/w1", "controlplane"])
def test_broken_symlink_is_rejected(tmp_path: Path, place: str) -> None:
    (tmp_path / place).parent.mkdir(exist_ok=True)
    (tmp_path / place).symlink_to(tmp_path / "nothing")
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert (finding.location.file, finding.message) == (f"patches/{place}", "is a broken symlink")


def test_special_files_and_symlink_loops_are_rejected(tmp_path: Path) -> None:
    (tmp_path / "all").mkdir()
    os.mkfifo(tmp_path / "all/10-a.yaml")
    (tmp_path / "all/20-b.yaml").symlink_to(tmp_path / "all/20-b.yaml")
    first, second = render_errors(stack(), "cp1", tmp_path)
    assert (first.location.file, first.message) == ("patches/all/10-a.yaml", "is neither a file nor a folder")
    assert second.message.startswith("cannot be read: ")


def test_unreadable_file_or_folder_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, {"all/10-a.yaml": "machine: {}\n", "node/cp1/10-a.yaml": "machine: {}\n"})
    hidden = {tmp_path / "all/10-a.yaml", tmp_path / "node/cp1"}
    monkeypatch.setattr(os, "access", lambda path, mode: path not in hidden)  # root can read everything
    errors = [(finding.location.file, finding.message) for finding in render_errors(stack(), "cp1", tmp_path)]
    assert errors == [
        ("patches/node/cp1", "cannot be read: Permission denied"),
        ("patches/all/10-a.yaml", "cannot be read: Permission denied"),
    ]


def test_read_error_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, {"all/10-a.yaml": "machine: {}\n"})

    def fail(path: Path, *arguments: object, **options: object) -> str:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(Path, "read_text", fail)
    assert render_errors(stack(), "cp1", tmp_path)[0].message == "cannot be read: Input/output error"


def test_include_rejects_a_symlink_loop(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": 'a: {{ include("manifests/a") }}\n', "manifests/b": ""})
    (tmp_path / "manifests/a").symlink_to(tmp_path / "manifests/a")
    assert "includes a file that" in render_errors(stack(), "cp1", tmp_path)[0].message


def test_nested_folder_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, {"all/more/10-a.yaml": "machine: {}\n"})
    assert render_errors(stack(), "cp1", tmp_path)[0].message == "nested folders are not read"


def test_include_inserts_a_file_verbatim(tmp_path: Path) -> None:
    manifest = "kind: ConfigMap\ndata:\n  x: echo ${#ARR[@]} {{ .Release.Name }} ${host} {% raw %}\n"
    template = "cluster:\n  inlineManifests:\n    - name: a\n      contents: |\n        "
    template += '{{ include("manifests/a.yaml") | indent(8) }}\n'
    write(tmp_path, {"manifests/a.yaml": manifest, "all/10-a.yaml.j2": template})
    assert texts(tmp_path)[0].endswith(
        "      contents: |\n"
        "        kind: ConfigMap\n"
        "        data:\n"
        "          x: echo ${#ARR[@]} {{ .Release.Name }} ${host} {% raw %}\n"
    )


def test_missing_include_lists_the_folders_files(tmp_path: Path) -> None:
    write(tmp_path, {"manifests/a.yaml": "", "all/10-a.yaml.j2": 'a: {{ include("manifests/b.yaml") }}\n'})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.message.endswith("includes a file that does not exist: manifests/b.yaml")
    assert finding.hint == "that folder has manifests/a.yaml"


@pytest.mark.parametrize("path", ["../secret", "manifests/../../secret"])
def test_include_rejects_paths_outside_patches(tmp_path: Path, path: str) -> None:
    write(tmp_path, {"secret": "x", "p/all/10-a.yaml.j2": f'a: {{{{ include("{path}") }}}}\n'})
    assert "includes a file outside patches/" in render_errors(stack(), "cp1", tmp_path / "p")[0].message


def test_secret_marks_only_its_own_patch(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": 'a: {{ secret("pw") }}\n', "all/20-b.yaml.j2": "a: b\n"})
    marked, plain = rendered(stack(), "cp1", tmp_path)
    assert (marked.secrets, marked.is_secret, with_markers(marked.text)) == (
        frozenset({"pw"}),
        True,
        "a: <secret pw>\n",
    )
    assert (plain.secrets, plain.is_secret) == (frozenset(), False)
    assert "hunter2" not in repr(marked)


@pytest.mark.parametrize("name", ["registry password", "9lives", "a:b", "a.b", "$(id)", "pw\n"])
def test_secret_name_must_be_a_valid_config_key(tmp_path: Path, name: str) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": f"a: {{{{ secret({name!r}) }}}}\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert f"uses the secret {name!r}, which is not a valid config key" in finding.message
    assert finding.hint == "use letters, digits, - and _, and start with a letter"


@pytest.mark.parametrize("expression", ['secret("pw").x', 'secret("pw") + 1', 'secret("pw") | int("x", "y", 3, 4)'])
def test_template_error_does_not_reveal_a_secret(tmp_path: Path, expression: str) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": f"a: {{{{ {expression} }}}}\n"})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert "hunter2" not in str(finding)


def test_rendered_lines_map_to_template_lines(tmp_path: Path) -> None:
    template = (
        "{# c #}\n{% set x = 1 %}\nmachine:\n{% if x %}\n  env:\n"
        "{% for k in ['a', 'b'] %}\n    {{ k }}: 1\n{% endfor %}\n{% endif %}\n  type: x\n"
    )
    write(tmp_path, {"all/10-a.yaml.j2": template})
    (patch,) = rendered(stack(), "cp1", tmp_path)
    lines = {text: patch.line(number) for number, text in enumerate(patch.text.splitlines(), start=1)}
    assert lines == {"machine:": 3, "  env:": 5, "    a: 1": 7, "    b: 1": 7, "  type: x": 10}


def test_non_utf_8_file_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml": ""})
    (tmp_path / "all/10-a.yaml").write_bytes(b"a: \xff\n")
    assert render_errors(stack(), "cp1", tmp_path)[0].message == "is not UTF-8 text"


def test_crlf_and_byte_order_mark_are_accepted(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": ""})
    (tmp_path / "all/10-a.yaml.j2").write_bytes(b"\xef\xbb\xbfmachine:\r\n  env: {a: {{ node.name }}}\r\n")
    assert texts(tmp_path) == ["machine:\n  env: {a: cp1}\n"]


def test_installer_has_the_nodes_schematic() -> None:
    topology = stack()
    installer = NodeFacts(topology, topology.node("cp1")).installer
    assert installer.startswith("factory.talos.dev/nocloud-installer/ce4c9805") and installer.endswith(f":{TALOS}")
