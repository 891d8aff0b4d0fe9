"""Read the flags of etcd and Flannel, which each define them in a few files."""

import re

from talos_stacks.machinery.component_arguments import GATE
from talos_stacks.machinery.releases.versions import Contract
from tools.component_arguments.go_source import code_of, constants_in, download, flag_definitions, gate_definitions


def read_etcd(minor: Contract) -> tuple[str, dict[str, dict[str, str]]]:
    """Return the release that was read, and its tables."""
    module = download("go.etcd.io/etcd/server/v3", str(minor))
    files = module.files("etcdmain/config.go", "embed/*.go")
    flags = {name: kind for file in files for name, kind in flag_definitions(file) if name != "(f)"}
    # etcd accepts and ignores some flags of its early versions. It registers them in a loop over `f`.
    ignored = re.search(r"ignored = \[\]string\{([^}]*)\}", code_of(module.root / "etcdmain/config.go"))
    flags |= dict.fromkeys(re.findall(r'"(.+)"', ignored[1] if ignored else ""), "other")
    gates = {
        constants_in(file)[identifier]: lock
        for file in module.files("features/*.go")
        for identifier, lock in gate_definitions(file, minor)
    }
    if gates:
        flags["feature-gates"] = "other"
    return module.version, {"etcd": flags, GATE: gates}


def read_flannel(minor: Contract) -> tuple[str, dict[str, dict[str, str]]]:
    """Return the release that was read, and its table."""
    module = download("github.com/flannel-io/flannel", str(minor))
    main = module.root / "main.go"
    flags = {name: kind for name, kind in flag_definitions(main) if not name.startswith("(flag.Lookup")}
    flags |= dict.fromkeys(re.findall(r'copyFlag\("(\w+)"\)', code_of(main)), "other")  # adopted from klog
    return module.version, {"flannel": flags}
