# The program with its engine and plugins, for pipelines: docker build -f tools/release/Dockerfile -t talos-stacks .
# A project is mounted at /project; `pulumi` and `talos-stacks` run there as nobody in particular.
FROM pulumi/pulumi-python-3.13:3.274.1

# The checkout is lent, not copied: its secrets.yaml and its keys would stay in a layer of the image.
RUN --mount=type=bind,target=/source,rw \
    python -m venv /program \
 && /program/bin/pip install --no-cache-dir --require-hashes --requirement /source/requirements.txt \
 && /program/bin/pip install --no-cache-dir --no-deps /source

# The plugins of the packages that are installed above, so that no run fetches any.
ENV PULUMI_HOME=/pulumi
RUN plugin() { pulumi plugin install resource "$1" "$(/program/bin/pip show "$2" | sed -n 's/^Version: //p')" $3; } \
 && plugin talos pulumiverse-talos "--server github://api.github.com/pulumiverse" \
 && plugin openstack pulumi-openstack "" \
 && plugin proxmoxve pulumi-proxmoxve "--server github://api.github.com/muhlba91/pulumi-proxmoxve" \
 && plugin scaleway pulumiverse-scaleway "--server github://api.github.com/pulumiverse" \
 && chmod -R a+rwX /pulumi

ENV PATH=/program/bin:$PATH
WORKDIR /project
USER 65532:65532
ENTRYPOINT ["talos-stacks"]
