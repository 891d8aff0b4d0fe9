"""The report on a Talos release, for a small made-up Talos and a small made-up project."""

import re
import subprocess
from pathlib import Path

import pytest

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.machinery.releases.tables import HAND_WRITTEN_TABLES
from tools.talos_diff.__main__ import main
from tools.talos_diff.copied import COPIED
from tools.talos_diff.usage import Usage

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
MACHINED = "internal/app/machined/"
KETTLE = "pkg/machinery/config/types/kitchen/kettle.go"
TEAPOT = "pkg/machinery/resources/kitchen/teapot.go"
CONTROLLER = f"{MACHINED}pkg/controllers/kitchen/brew.go"
SERVER = f"{MACHINED}internal/server.go"
ROLES = f"{MACHINED}pkg/system/services/machined.go"
BOOT = f"{MACHINED}pkg/boot.go"
API = "api/machine/kitchen.proto"
NOTES = "hack/release.toml"
CONSTANTS = "pkg/machinery/constants/constants.go"
PROTO = """syntax = "proto3";
package machine;
service Kitchen {
  rpc Pour(PourRequest) returns (PourResponse);
}
message PourRequest {
  oneof size {
    int32 cups = 1; // not mugs
  }
}
"""
TALOS = {
    **{pattern.replace("*", "x"): "" for pattern in COPIED},
    **dict.fromkeys(("api/cluster/x.proto", "api/common/x.proto", "api/storage/x.proto"), ""),
    "pkg/machinery/compatibility/talos21/talos21.go": 'var MaximumKubernetesVersion = parse("1.40.99")\n',
    "pkg/machinery/config/contract.go": "func (contract *C) Boils() bool {\n\treturn contract.Greater(One)\n}\n",
    "pkg/machinery/config/merge/x.go": "package merge\n\nfunc merge() {\n\tkeep()\n}\n",
    "api/resource/definitions/enums/enums.proto": "package enums;\nenum KitchenHeat {\n  HEAT_LOW = 0;\n}\n",
    "hack/cri-plugin.part": "# a comment\nversion = 7\n",
    NOTES: '[notes.first]\ntitle = "Kettles"\ndescription = "They boil."\n',
    CONSTANTS: 'const (\n\tStoveVersion = "1.0"\n\n\tShelf = "/var/shelf"\n\n\tAttic = "/var/attic"\n)\n',
    API: PROTO,
    ROLES: 'var rules = table{\n\t"/machine.Kitchen/Pour": role.MakeSet(role.Reader, role.Admin),\n}\n',
    SERVER: "func (s *Server) Pour(ctx Context, in *api.PourRequest) (*api.PourResponse, error) {\n\ttilt()\n}\n",
    BOOT: "func boot() {\n\tload(&services.Stove{})\n}\n",
    f"{MACHINED}pkg/system/services/stove.go": "func (s *Stove) Condition() {\n\twait(gas)\n}\n",
    f"{MACHINED}pkg/system/services/fridge.go": "func (f *Fridge) Condition() {\n\twait(ice)\n}\n",
    KETTLE: """package kitchen

const KettleKind = "KettleConfig"

func init() {
\tregistry.Register(KettleKind, create)
}

type KettleV1Alpha1 struct {
\t// The volume.
\tLiters int `yaml:"liters"`
\tSpouts []string `yaml:"spouts,omitempty"`
}

var forbidden = []string{"milk"}

func (k *KettleV1Alpha1) Validate() error {
\treturn reject(forbidden) // It burns.
}

func (k *KettleV1Alpha1) Merge(other any) {
\toverwrite()
}

func (k *KettleV1Alpha1) Volume() int {
\treturn k.Liters
}
""",
    TEAPOT: """package kitchen

const TeapotType = resource.Type("Teapots.kitchen.talos.dev")

const TeapotID = resource.ID("pot")

type TeapotSpec struct {
\tHeat Heat `yaml:"heat" protobuf:"1"`
\tLids []Lid `yaml:"lids" protobuf:"2"`
}

func definition() {
\treturn meta.Public
}
""",
    "pkg/machinery/resources/kitchen/lid.go": 'type Lid struct {\n\tSize int `yaml:"size" protobuf:"1"`\n}\n',
    "pkg/machinery/resources/kitchen/cup.go": """const CupType = resource.Type("Cups.kitchen.talos.dev")

type CupSpec struct {
\tIsFull bool `yaml:"full" protobuf:"1"`
}
""",
    CONTROLLER: """package kitchen

import (
\tpots "example.net/resources/kitchen"
)

func (c *Brew) Outputs() {
\treturn {
\t\tType: pots.TeapotType,
\t\tKind: controller.OutputExclusive,
\t}
}

func (c *Brew) Run() {
\tsteep()
}
""",
    f"{MACHINED}pkg/controllers/kitchen/fill.go": "type Fill = transform.Controller[*kitchen.Teapot, *kitchen.Cup]\n"
    "func fill() {\n\tspill()\n}\n",
}
PROJECT = {
    "clients/talos/proto/kitchen.proto": PROTO,
    "clients/talos/client.py": 'stub.Pour(read("/var/shelf"))',
    "lifecycle/tea.py": 'read_specs(client, "Teapots.kitchen")',
    "lifecycle/stove.py": '(await client.services()).get("stove")',
    "machinery/checks/kitchen.py": '"KettleConfig"',
    "cli/words.py": '"Teapots", "Cups", "fridge"',
    "simulator/cups.py": '"Cups.kitchen.talos.dev"',
}


def write(folder: Path, files) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


class Repository:
    """A Git repository with the tag v2.1.0."""

    def __init__(self, folder: Path, files) -> None:
        self.folder = folder
        write(folder, files)
        self.git("init")
        self.release("v2.1.0")

    def git(self, *arguments: str) -> None:
        identity = ("-c", "user.name=Test", "-c", "user.email=test@example.net", "-c", "commit.gpgSign=false")
        subprocess.run(["git", *identity, *arguments], cwd=self.folder, check=True, capture_output=True)

    def edit(self, name: str, old: str, new: str) -> None:
        path = self.folder / name
        text = path.read_text() if old else ""
        assert old in text
        write(self.folder, {name: text.replace(old, new)})

    def release(self, tag: str, subject: str = "chore: release") -> None:
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message", subject)
        self.git("tag", "--no-sign", tag)


@pytest.fixture
def talos(tmp_path):
    return Repository(tmp_path / "talos", TALOS)


@pytest.fixture
def report(talos, tmp_path, capsys):
    """A function that returns the lines of differences from v2.1.0 to a tag."""
    write(tmp_path / "project/talos_stacks", PROJECT)

    def run(tag: str, *options: str, exit_code: int = 0) -> list[str]:
        assert main([str(talos.folder), tag, "--since", "v2.1.0", *options], tmp_path / "project") == exit_code
        lines = capsys.readouterr().out.splitlines()[2:]
        return [line for line in lines if line and not line.startswith(("##", "no change", "! not compared"))]

    return run


DOCUMENT = "~ kitchen/kettle.go (KettleConfig):"
STOVE = "  => lifecycle/stove.py, simulator/machine/services/"
CHANGES = {
    "field": (
        (KETTLE, "Liters int", "Liters *int"),
        f"{DOCUMENT} Kettle.liters (int -> *int)  => machineconfig/impact_table.py",
    ),
    "deprecation": (
        (KETTLE, "The volume.", "Deprecated: use cups."),
        f"{DOCUMENT} +deprecation of Kettle.liters  => machinery/moved_fields.py",
    ),
    "merge tag": (
        (KETTLE, ',omitempty"', '" merge:"replace"'),
        f"{DOCUMENT} +merge rule of Kettle.spouts (replace)  => machinery/merge.py",
    ),
    "merge method": ((KETTLE, "overwrite", "keep"), f"{DOCUMENT} Kettle.Merge  => machinery/merge.py"),
    "validation": ((KETTLE, "reject", "warn"), f"{DOCUMENT} Kettle.Validate  => machinery/checks/kitchen.py"),
    "validation's list": ((KETTLE, '"milk"', '"oil"'), f"{DOCUMENT} forbidden  => machinery/checks/kitchen.py"),
    "kind": (
        (KETTLE.replace("kettle", "pan"), "", 'func init() {\n\tregistry.Register("Pan", f)\n}\nfunc check() {}\n'),
        "+ kitchen/pan.go (Pan): +check  => machinery/checks/",
    ),
    "predicate": (
        ("pkg/machinery/config/contract.go", "One", "Two"),
        "~ contract.go: Boils (Greater(One) -> Greater(Two))  => machinery/releases/talos_features.py,"
        " machinery/base.py",
    ),
    "message": (
        (API, "cups = 1", "cups = 2"),
        "~ message machine.PourRequest: cups (int32 1 -> int32 2)  => clients/talos/proto/kitchen.proto",
    ),
    "deprecated call": (
        (API, "(PourResponse);", "(PourResponse) {\n option deprecated = true;\n }"),
        "~ RPC machine.Kitchen.Pour: signature ((PourRequest) returns (PourResponse) -> (PourRequest) returns"
        " (PourResponse) deprecated)  => clients/talos/proto/kitchen.proto",
    ),
    "other call": (
        (API, "  rpc Pour", "  rpc Stir(A) returns (B);\n  rpc Pour"),
        "+ RPCs that we do not call: +Kitchen.Stir  => clients/talos/proto/",
    ),
    "role": (
        (ROLES, "role.Reader, ", ""),
        "~ RPC machine.Kitchen.Pour: roles (Admin Reader -> Admin)  => simulator/machine/apid.py",
    ),
    "handler": (
        (SERVER, "tilt", "tip"),
        "~ RPC machine.Kitchen.Pour: handler in machined/internal/server.go  => clients/talos/client.py",
    ),
    "resource ID": ((TEAPOT, '"pot"', '"urn"'), '~ Teapots.kitchen: TeapotID ("pot" -> "urn")  => lifecycle/tea.py'),
    "sensitivity": (
        (TEAPOT, "meta.Public", "meta.Sensitive"),
        "~ Teapots.kitchen: sensitivity (public -> sensitive)  => lifecycle/tea.py",
    ),
    "nested field": (
        ("pkg/machinery/resources/kitchen/lid.go", '"1"', '"3"'),
        "~ Teapots.kitchen: Lid.size (int 1 -> int 3)  => lifecycle/tea.py",
    ),
    "enum": (
        ("api/resource/definitions/enums/enums.proto", "}", "HEAT_HIGH = 1; }"),
        "~ Teapots.kitchen: +HEAT_HIGH (1)  => lifecycle/tea.py",
    ),
    "other resource": (
        (TEAPOT.replace("teapot", "mug"), "", 'const MugType = resource.Type("Mugs.kitchen.talos.dev")\n'),
        "~ resources that we do not read: +Mugs.kitchen  => clients/talos/proto/",
    ),
    "controller": ((CONTROLLER, "steep", "stew"), "~ kitchen/brew.go: Brew.Run  => lifecycle/tea.py"),
    "service": (
        (f"{MACHINED}pkg/system/services/stove.go", "gas", "match"),
        f"~ service stove: Stove.Condition{STOVE}",
    ),
    "service's start": ((BOOT, "&services.Stove{}", ""), f"~ service stove: -loaded by pkg/boot.go{STOVE}"),
    "component": (
        (CONSTANTS, '"1.0"', '"1.1"'),
        "~ components: StoveVersion (1.0 -> 1.1)  => machinery/releases/compatibility.py",
    ),
    "path": (
        (CONSTANTS, "/var/shelf", "/var/rack"),
        "~ constants: Shelf (/var/shelf -> /var/rack)  => clients/talos/client.py",
    ),
    "range": (
        ("pkg/machinery/compatibility/talos21/talos21.go", "40", "41"),
        "~ compatibility: talos21.MaximumKubernetesVersion (1.40.99 -> 1.41.99)"
        "  => machinery/releases/compatibility.py",
    ),
    "ported code": (
        ("pkg/machinery/config/merge/x.go", "keep", "drop"),
        "~ pkg/machinery/config/merge/x.go: merge  => machinery/merge.py",
    ),
    "file in /etc": (
        ("Dockerfile", "", "RUN touch /rootfs/etc/{pot,pan} /rootfs/usr/lid\n"),
        "+ Dockerfile: +/etc/{pot,pan}  => machineconfig/user_files.py",
    ),
    "settings": (
        ("hack/cri-plugin.part", "7", "8"),
        "~ hack/cri-plugin.part: -version = 7, +version = 8  => machineconfig/version_changes/table.py",
    ),
}


@pytest.mark.parametrize(("edit", "line"), CHANGES.values(), ids=CHANGES)
def test_change_is_one_line_that_names_our_files(talos, report, edit, line):
    talos.edit(*edit)
    talos.release("v2.2.0")
    assert report("v2.2.0") == [line]


def test_changes_that_do_not_concern_us_are_left_out(talos, report):
    talos.edit(KETTLE, "// It burns.", "// It sticks.")
    talos.edit(KETTLE, "return k.Liters", "return 2 * k.Liters")
    talos.edit(KETTLE.replace(".go", "_test.go"), "", "func helper() {}\n")
    talos.edit("pkg/machinery/resources/kitchen/cup.go", "bool", "int")
    talos.edit(f"{MACHINED}pkg/controllers/kitchen/fill.go", "spill", "pour")
    talos.edit(f"{MACHINED}pkg/system/services/fridge.go", "ice", "snow")
    talos.edit(CONSTANTS, "attic", "cellar")
    talos.git("mv", KETTLE, KETTLE.replace("kettle", "boiler"))
    talos.release("v2.2.0")
    assert report("v2.2.0") == []


def test_changed_code_is_explained_by_its_commits_except_backported_ones(talos, report):
    talos.git("switch", "--create", "patches")
    talos.edit(CONTROLLER, "steep()", "steep(3)")
    talos.release("v2.1.1", "fix: time the tea")
    talos.git("switch", "-")
    talos.edit(CONTROLLER, "steep()", "steep(3)")
    talos.release("v2.2.0-alpha.0", "fix: time the tea")
    talos.edit(CONTROLLER, "steep(3)", "steep(5)")
    talos.release("v2.2.0", "feat: stronger tea")
    assert report("v2.2.0", "--since", "v2.1.1")[1:] == ["      feat: stronger tea"]


def test_notes_of_each_release_in_between_are_listed(talos, report):
    for tag, title in (("v2.1.1", "Lids"), ("v2.1.2-rc.0", "Draft"), ("v2.1.2", "Spouts")):
        write(talos.folder, {NOTES: f'{TALOS[NOTES]}[notes.second]\ntitle = "{title}"\n'})
        talos.release(tag)
    assert [line.partition("  =>")[0] for line in report("v2.1.2")] == ["+ Lids (v2.1.1)", "+ Spouts (v2.1.2)"]


def test_extensions_and_boards_are_compared_with_the_old_release_and_our_table(talos, report, tmp_path):
    service, boards = "storage/zfs/zfs.yaml", "internal/overlays/overlays.yaml"
    extensions = Repository(
        tmp_path / "extensions",
        {"Makefile": "TARGETS = zfs\nTARGETS += whisk\n", service: "depends:\n  - path: /dev/zfs\nrestart: always\n"},
    )
    overlays = Repository(tmp_path / "overlays", {boards: "  - name: tray\n    image: example.net/a/sbc-tray:v1\n"})
    extensions.edit("Makefile", "whisk\n", "whisk\nNONFREE_TARGETS = drbd\n")
    extensions.edit(service, "restart", "  - configuration: true\nrestart")
    overlays.edit(boards, "name: tray", "name: plate")
    for repository in (talos, extensions, overlays):
        repository.release("v2.2.0")
    lines = report("v2.2.0", "--extensions", str(extensions.folder), "--overlays", str(overlays.folder))
    assert [line.partition("  =>")[0] for line in lines] == [
        "~ extensions: +drbd",
        "~ what services wait for: +zfs (configuration: true)",
        "! not in our table: whisk",
        "~ boards: -tray, +plate (sbc-tray)",
    ]


def test_report_fails_if_talos_has_moved_a_file_that_it_reads(talos, report):
    talos.git("mv", NOTES, "notes.toml")
    talos.release("v2.2.0")
    assert report("v2.2.0", exit_code=1) == [f"! talos has no {NOTES}  => tools/talos_diff/"]


def test_old_release_is_the_newest_supported_one_and_a_missing_tag_is_named(talos, capsys):
    assert main([str(talos.folder), "v2.1.0"]) == 2
    output, error = capsys.readouterr()
    tag = re.match(rf"{re.escape(str(talos.folder))}: cannot read v1\.(\d+)\.\d+ .*git fetch --tags", error)
    assert not output and tag and int(tag[1]) >= DEFAULT_TALOS.minor


def test_report_names_files_that_exist_and_every_hand_written_table():
    source = "".join(path.read_text() for path in (ROOT / "tools/talos_diff").glob("*.py"))
    named = set(re.findall(r'"((?:clients|lifecycle|machineconfig|machinery|simulator|topology)/[\w/.]*)"', source))
    assert [name for name in named if not (ROOT / "talos_stacks" / name).exists()] == []
    assert set(HAND_WRITTEN_TABLES) <= named


def test_every_resource_that_we_decode_is_found_in_our_source():
    """Write a resource's type, or its beginning, as one string in the file that reads it."""
    usage = Usage(ROOT)
    declared = re.findall(
        r"^// [\w-]+: (\S+\.talos\.dev).*\n(?://.*\n)*message (\w+)", "".join(usage.protos.values()), re.M
    )
    decoded = {
        resource_type
        for resource_type, message in declared
        if any(usage.files_matching(rf"\b{message}\b", folder) for folder in ("clients/", "engine/", "lifecycle/"))
    }
    assert len(decoded) > 20
    assert [resource_type for resource_type in decoded if not usage.readers_of(resource_type)] == []
