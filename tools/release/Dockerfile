# talos-stacks with Pulumi and its plugins, for CI: docker build -f tools/release/Dockerfile -t talos-stacks .
# Mount a project at /project. `pulumi` and `talos-stacks` run there as an unprivileged user.
FROM python:3.15-trixie

# Bind-mount the checkout. Copying it would leave its secrets.yaml and keys in an image layer.
RUN --mount=type=bind,target=/source,rw \
    python -m venv /program \
 && /program/bin/pip install --no-cache-dir --require-hashes --only-binary :all: \
      --requirement /source/requirements.txt --requirement /source/requirements-build.txt \
 && /program/bin/pip install --no-cache-dir --no-deps --no-build-isolation /source

# Pulumi publishes no image with Python 3.15. So talos-stacks downloads and verifies the release that it pins.
RUN XDG_CACHE_HOME=/tmp/cache TALOS_STACKS_GO_FALLBACK=off /program/bin/talos-stacks pulumi version \
 && mv /tmp/cache/talos-stacks/tools/released/pulumi-*/bin/pulumi* /usr/local/bin \
 && rm -r /tmp/cache

# Install the plugins that match the Python packages above, so that Pulumi downloads nothing at run time.
# Each comes from its maker's release, and must match the checksum that the checkout pins, if it has one.
ENV PULUMI_HOME=/pulumi
RUN plugin() { /program/bin/talos-stacks pulumi plugin install resource "$1" "$(/program/bin/pip show "$2" | sed -n 's/^Version: //p')" $3; } \
 && plugin talos pulumiverse-talos "--server github://api.github.com/pulumiverse" \
 && plugin openstack pulumi-openstack "" \
 && plugin proxmoxve pulumi-proxmoxve "--server github://api.github.com/muhlba91/pulumi-proxmoxve" \
 && plugin scaleway pulumiverse-scaleway "--server github://api.github.com/pulumiverse" \
 && chmod -R a+rwX /pulumi

# Pulumi looks up the user for state locks. With `docker run --user`, there is no account, and it reads USER and HOME.
RUN groupadd --gid 65532 talos-stacks \
 && useradd --uid 65532 --gid 65532 --no-log-init --create-home talos-stacks \
 && chmod 1777 /home/talos-stacks
ENV USER=talos-stacks HOME=/home/talos-stacks PATH=/program/bin:$PATH
WORKDIR /project
USER 65532:65532
ENTRYPOINT ["talos-stacks"]
