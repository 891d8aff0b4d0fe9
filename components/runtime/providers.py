"""Find the providers that the user passed as resource options, and the talos-lifecycle plugin."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, cast

import pulumi
import pulumiverse_talos as talos

from talos_stacks.engine.tools.shims import is_on_users_path, scripts_folder
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.load import load

PACKAGE = "talos-lifecycle"
_PROJECT_FILES = ("Pulumi.yaml", "Pulumi.yml", "Pulumi.json")


def deferred(value: object) -> Any:
    """Let an output stand for its value in a resource's inputs. ``properties()`` passes it to Pulumi unchanged."""
    return value


def provider_of(resource: pulumi.Resource, package: str) -> pulumi.ProviderResource | None:
    """Return the provider of a package that a resource was given or has inherited."""
    return resource.get_provider(f"{package}:index:Provider")


def has_provider(opts: pulumi.ResourceOptions, package: str) -> bool:
    """Return whether a component with these options will have a provider of a package."""
    listed = opts.providers.values() if isinstance(opts.providers, Mapping) else opts.providers or ()
    candidates = (opts.provider, *listed, provider_of(opts.parent, package) if opts.parent else None)
    return any(provider and provider.package == package for provider in candidates)


def talos_provider(name: str, image_factory: str, parent: pulumi.Resource) -> talos.Provider:
    """Return the Talos provider that ``parent`` has inherited, or create one for an Image Factory."""
    inherited = provider_of(parent, "talos")
    if inherited:
        return cast(talos.Provider, inherited)
    return talos.Provider(name, image_factory_url=image_factory, opts=pulumi.ResourceOptions(parent=parent))


def check_lifecycle_plugin() -> list[str]:
    """Return an error if Pulumi will not find the talos-lifecycle plugin, which it would then try to download."""
    root = pulumi.get_root_directory()
    project_files = (Path(root, name) for name in _PROJECT_FILES) if root else ()
    project_file = next((path for path in project_files if path.is_file()), None)
    scripts = scripts_folder()
    if project_file is None or _declares_plugin(project_file) or is_on_users_path(f"pulumi-resource-{PACKAGE}"):
        return []
    folder = scripts.relative_to(root) if scripts.is_relative_to(root) else scripts
    return [
        f"{project_file.name}: the {PACKAGE} provider plugin is not declared; it is installed with talos-stacks, so add"
        f" `plugins: {{providers: [{{name: {PACKAGE}, path: {folder}}}]}}`"
    ]


def _declares_plugin(project_file: Path) -> bool:
    try:
        project = load(project_file.read_text(encoding="utf-8-sig"))[0]
    except ConfigError:  # Pulumi has accepted the file, so leave the decision to Pulumi
        return True
    return any(plugin.get("name") == PACKAGE for plugin in (project.get("plugins") or {}).get("providers") or ())
