"""Read and replace the images in a generated machine config, without parsing it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class _Place:
    """Where a component has its image: in its v1alpha1 section or, from contract 1.14 on, in its own document."""

    section: str
    kind: str

    def search(self, config: str) -> re.Match[str] | None:
        """Match the image in the provider's formatting. Parsing every config would add a second to a preview."""
        section, kind = f"    {self.section}:\n", f"kind: {self.kind}\n"
        starts = [start for start in (config.find(section), config.find(kind)) if start >= 0]
        if not starts:
            return None
        in_section = rf"^{section}(?: {{8}}.*\n)*? {{8}}image: (\S+)$"
        in_document = rf"^{kind}(?:(?!---).*\n)*? *image: (\S+)$"
        return re.compile(f"{in_section}|{in_document}", re.MULTILINE).search(config, min(starts))


_INSTALLER = _Place("install", "UnattendedInstallConfig")
_KUBELET = _Place("kubelet", "KubeletConfig")
_KUBERNETES = {
    "kube-apiserver": _Place("apiServer", "KubeAPIServerConfig"),
    "kube-controller-manager": _Place("controllerManager", "KubeControllerManagerConfig"),
    "kube-scheduler": _Place("scheduler", "KubeSchedulerConfig"),
    "kube-proxy": _Place("proxy", "KubeProxyConfig"),
    "kubelet": _KUBELET,
}


@dataclass(frozen=True)
class ConfigImages:
    """The installer and kubelet images of a machine config. An image that is not set is an empty string."""

    installer: str
    kubelet: str

    @classmethod
    def of(cls, config: str) -> ConfigImages:
        """Read the images from a config that the Talos provider has formatted."""
        return cls(_search(_INSTALLER, config), _search(_KUBELET, config))


def kubernetes_images(config: str) -> dict[str, str]:
    """Return the image of each Kubernetes component in a config that the Talos provider has formatted."""
    return {name: image for name, place in _KUBERNETES.items() if (image := _search(place, config))}


def with_kubernetes_images(config: str, images: Mapping[str, str]) -> str:
    """Return the config with other images for the components that it has."""
    for name, image in images.items():
        if image and (match := _KUBERNETES[name].search(config)):
            start, end = match.span(match.lastindex or 1)
            config = config[:start] + image + config[end:]
    return config


def differ_by_images_only(old: str, new: str) -> bool:
    return old == new or _without_images(old) == _without_images(new)


def _without_images(config: str) -> str:
    for image in (ConfigImages.of(config).installer, *kubernetes_images(config).values()):
        config = config.replace(image, "")
    return config


def _search(place: _Place, text: str) -> str:
    match = place.search(text)
    return match[match.lastindex or 1].strip("'\"") if match else ""
