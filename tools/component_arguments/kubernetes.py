"""Read the flags, feature gates and admission plugins of one Kubernetes version."""

import re
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

from talos_stacks.machinery.component_arguments import GATE, PLUGIN
from talos_stacks.machinery.releases.versions import Contract
from tools.component_arguments.go_source import (
    Module,
    SourceError,
    code_of,
    constants_in,
    download,
    flag_definitions,
    gate_definitions,
)

_API, _MANAGER, _SCHEDULER = ("kube-apiserver",), ("kube-controller-manager",), ("kube-scheduler",)
_SERVERS = _API + _MANAGER + _SCHEDULER
_ALL = (*_SERVERS, "kube-proxy", "kubelet")
_SEARCHED = {
    "kubernetes": ("cmd/kube-*/**/*.go", "cmd/kubelet/**/*.go", "pkg/**/*.go", "plugin/**/*.go"),
    **dict.fromkeys(("apiserver", "component-base", "controller-manager", "cloud-provider"), ("**/*.go",)),
}
"""The files that may define flags, by module."""
_USERS: dict[str, tuple[str, ...]] = {
    "*/test*/*": (),
    **{f"kubernetes/cmd/{component}/*": (component,) for component in _ALL},
    "kubernetes/pkg/controlplane/*": _API,
    "kubernetes/pkg/kubeapiserver/*": _API,
    "kubernetes/plugin/pkg/admission/*": _API,
    "kubernetes/pkg/controller/volume/persistentvolume/options/*": (),
    "kubernetes/pkg/credentialprovider/*": ("kubelet",),
    "kubernetes/pkg/kubelet/*": ("kubelet",),
    "kubernetes/pkg/kubectl/*": (),
    "apiserver/pkg/server/options/authentication.go": _MANAGER + _SCHEDULER,
    "apiserver/pkg/server/options/authorization.go": _MANAGER + _SCHEDULER,
    "apiserver/pkg/server/options/coreapi.go": (),
    "apiserver/pkg/server/options/deprecated_insecure_serving.go": (),
    "apiserver/pkg/server/options/serving.go": _SERVERS,
    "apiserver/pkg/server/options/*": _API,
    "apiserver/pkg/util/version/*": _SERVERS,
    "component-base/compatibility/*": _SERVERS,
    "component-base/featuregate/registry.go": _SERVERS,
    "component-base/featuregate/feature_gate.go": _SERVERS,
    "component-base/config/options/*": _MANAGER + _SCHEDULER,
    "component-base/metrics/options.go": _SERVERS,
    "component-base/logs/api/*": _ALL,
    "component-base/logs/*": (),
    "component-base/cli/*": (),
    "component-base/version/*": (),
    "controller-manager/*": _MANAGER,
    "cloud-provider/options/cloudprovider.go": _MANAGER,
    "cloud-provider/options/kubecloudshared.go": _MANAGER,
    "cloud-provider/options/servicecontroller.go": _MANAGER,
    "cloud-provider/*": (),
}
"""The components that register the flags of a file. The first matching pattern counts."""
_INDIRECT = {"help": "bool", "version": "other"}
"""The flags that every component adds through helpers."""
_LINKED = {"boot-id-file": "other", "machine-id-file": "other"}
"""cAdvisor's flags, which kube-proxy has because it adopts the global flags of its libraries."""
_SHARED = ("client-ca-file", "requestheader-")
"""Prefixes of the delegated authentication flags that the API server registers too."""
_HELPER_PARAMETERS = ("(name)", "(f.Name)")
_AUDIT = re.compile(r'\(fmt\.Sprintf\("(audit-%s-[\w-]+)", pluginName\)\)')
_GO_FLAG = re.compile(r'\b[rR]egister\w*\((?:global|pflag\.CommandLine)?[ ,]*\w+, ("[\w-]+"|\w+\.\w+)')
"""A call that adopts a flag from a library, such as cAdvisor or a cloud provider."""
_GATES = {
    "kubernetes": ("pkg/features/*.go",),
    "apiserver": ("pkg/features/*.go",),
    "apiextensions-apiserver": ("pkg/features/*.go",),
    "controller-manager": ("pkg/features/*.go",),
    "component-base": ("**/kube_features.go",),
    "client-go": ("features/known_features.go",),
}
_PLUGINS = {"kubernetes": "plugin/pkg/admission/**/*.go", "apiserver": "pkg/admission/plugin/**/*.go"}


def read_kubernetes(minor: Contract) -> tuple[str, dict[str, dict[str, str]]]:
    """Return the release that was read, and its tables."""
    tables = {component: dict(_INDIRECT) for component in _ALL}
    tables["kube-proxy"] |= _LINKED
    for name, patterns in _SEARCHED.items():
        module = _module(name, minor)
        for file in module.files(*patterns):
            if flags := dict(_flags(file)):
                _add_flags(tables, f"{name}/{file.relative_to(module.root)}", flags)
    tables["kube-apiserver"] |= {
        name: kind for name, kind in tables["kube-scheduler"].items() if name.startswith(_SHARED)
    }
    return _module("kubernetes", minor).version, {**tables, GATE: _gates(minor), PLUGIN: _plugins(minor)}


def _module(name: str, minor: Contract) -> Module:
    return download(f"k8s.io/{name}", str(minor) if name == "kubernetes" else f"v0.{minor.minor}")


def _flags(file: Path) -> Iterator[tuple[str, str]]:
    for name, kind in flag_definitions(file):
        if audit := _AUDIT.fullmatch(name):
            yield from ((audit[1] % backend, kind) for backend in ("log", "webhook"))
        elif name not in _HELPER_PARAMETERS:
            yield name.replace("_", "-"), kind
    if file.name.startswith("globalflags"):
        yield from ((_adopted_name(argument), "other") for argument in _GO_FLAG.findall(code_of(file)))


def _adopted_name(argument: str) -> str:
    """Return the flag that a string or a library's constant names. Such a constant is its name in camel case."""
    words = re.findall("[A-Z]?[a-z0-9]+", argument.rpartition(".")[2])
    return "-".join(words).lower()


def _add_flags(tables: dict[str, dict[str, str]], path: str, flags: dict[str, str]) -> None:
    users = next((users for pattern, users in _USERS.items() if fnmatch(path, pattern)), None)
    if users is None:
        raise SourceError(f"{path} defines flags; add the components that use it to _USERS")
    for component in users:
        tables[component] |= flags


def _gates(minor: Contract) -> dict[str, str]:
    files = [file for name, patterns in _GATES.items() for file in _module(name, minor).files(*patterns)]
    names = {identifier: name for file in files for identifier, name in constants_in(file).items()}
    gates: dict[str, str] = {}
    for identifier, lock in (gate for file in files for gate in gate_definitions(file, minor)):
        name = names.get(identifier, f"({identifier})")
        gates[name] = lock if gates.get(name, lock) == lock else ""
    return gates


def _plugins(minor: Contract) -> dict[str, str]:
    files = (file for name, pattern in _PLUGINS.items() for file in _module(name, minor).files(pattern))
    return {name: "" for file in files if "PluginName" in file.read_text() if (name := _plugin_name(file))}


def _plugin_name(file: Path) -> str:
    return constants_in(file).get("PluginName", "")
