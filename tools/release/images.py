"""Pin the container images of the pipelines and of the Dockerfile by digest. All of them are on Docker Hub."""

import hashlib
import re
from collections.abc import Iterator
from pathlib import Path

import httpx

from talos_stacks.clients.http_clients import blocking_client
from talos_stacks.engine.tools import ToolError

DOCKER_HUB = "https://registry-1.docker.io"
FILES = ("pipelines/gitlab.yml", "pipelines/operator.yaml", "tools/release/Dockerfile")
_IMAGE = re.compile(
    r"^(?P<before> *image: (?:&\w+ )?|FROM )(?P<name>[\w./-]+):(?P<tag>[\w.-]+)(?P<digest>@sha256:[0-9a-f]{64})?", re.M
)
_INDEX_TYPES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")
"""The manifests that list an image for each architecture."""


def unpinned_images(root: Path) -> Iterator[str]:
    """Yield each image that has only a tag, with its file."""
    for file in FILES:
        for image in _IMAGE.finditer((root / file).read_text()):
            if not image["digest"]:
                yield f"{image['name']}:{image['tag']} in {file}"


def pin_images(root: Path, registry: str = DOCKER_HUB) -> None:
    """Write the current digest after each tag. Unlike an archive, a tag may move. Raises ToolError."""

    def pinned(image: re.Match[str]) -> str:
        digest = _read_digest(registry, image["name"], image["tag"])
        return f"{image['before']}{image['name']}:{image['tag']}@sha256:{digest}"

    texts = {root / file: _IMAGE.sub(pinned, (root / file).read_text()) for file in FILES}
    for path, text in texts.items():
        path.write_text(text)


def _read_digest(registry: str, name: str, tag: str) -> str:
    repository = name if "/" in name else f"library/{name}"
    url, headers = f"{registry}/v2/{repository}/manifests/{tag}", {"Accept": ", ".join(_INDEX_TYPES)}
    try:
        with blocking_client(timeout=30) as client:
            response = client.get(url, headers=headers)
            if response.status_code == httpx.codes.UNAUTHORIZED:  # even a public image needs an anonymous token
                challenge = dict(re.findall(r'(\w+)="([^"]*)"', response.headers["WWW-Authenticate"]))
                token = client.get(challenge.pop("realm"), params=challenge).raise_for_status().json()["token"]
                response = client.get(url, headers={**headers, "Authorization": f"Bearer {token}"})
            return hashlib.sha256(response.raise_for_status().content).hexdigest()
    except (httpx.HTTPError, KeyError, ValueError) as error:
        raise ToolError(f"cannot read the digest of {name}:{tag}: {error}") from None
