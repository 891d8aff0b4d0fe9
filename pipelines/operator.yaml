# A stack that the Pulumi Kubernetes Operator (2.x) updates whenever its branch changes. See docs/how-to/ci.md.
apiVersion: v1
kind: ServiceAccount
metadata: { name: talos-stacks, namespace: pulumi }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: talos-stacks:system:auth-delegator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: system:auth-delegator }
subjects: [{ kind: ServiceAccount, name: talos-stacks, namespace: pulumi }]
---
apiVersion: pulumi.com/v1
kind: Stack
metadata: { name: prod, namespace: pulumi }
spec:
  serviceAccountName: talos-stacks
  projectRepo: https://git.example.net/platform/clusters.git
  gitAuth: # remove this for a public repository
    accessToken: { type: Secret, secret: { name: clusters-git, key: accessToken } }
  branch: main # polled every minute
  stack: prod
  backend: s3://pulumi-state?region=eu-central-1
  envRefs:
    PULUMI_CONFIG_PASSPHRASE: { type: Secret, secret: { name: prod-state, key: passphrase } }
    AWS_ACCESS_KEY_ID: { type: Secret, secret: { name: prod-state, key: accessKeyId } }
    AWS_SECRET_ACCESS_KEY: { type: Secret, secret: { name: prod-state, key: secretAccessKey } }
  preview: true # changes nothing; remove this line when the previews look right
  useLocalStackOnly: true # so that a misspelled name does not create a second cluster
  destroyOnFinalize: false # deleting this object does not destroy the cluster
  refresh: true # after the platform has rejected a change, an update without a refresh fails
  workspaceTemplate:
    spec:
      # The operator runs the pod as user 1000, for which only the nonroot image has an account and a home.
      image: &image pulumi/pulumi:3.281.0-nonroot
      podTemplate:
        spec:
          # This container runs after the operator has fetched the project, and gets none of the variables above.
          initContainers:
            - name: install
              image: *image
              workingDir: /share/workspace
              command: [bash, -ec]
              args:
                - |
                  uv python install --no-bin 3.15 # the image's own Pythons are too old
                  make setup PYTHON="$(uv python find --managed-python 3.15)"
                  .venv/bin/talos-stacks pulumi plugin install
                  : >requirements.txt # or the operator's `pulumi install` would fetch talos-stacks again
              env:
                - &home { name: PULUMI_HOME, value: /share/pulumi }
                - { name: UV_PYTHON_INSTALL_DIR, value: /share/python }
              volumeMounts: [{ name: share, mountPath: /share }]
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          containers:
            - name: pulumi
              env:
                - *home
                - { name: CI, value: "true" } # the pod's files are lost, so etcd snapshots need a bucket in backup.to
                - { name: PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION, value: "true" }
                # The operator always runs `pulumi install`, which would add the newest pip, setuptools and wheel
                # without hashes. With these variables, pip installs and builds nothing.
                - { name: PIP_DRY_RUN, value: "true" }
                - { name: PIP_ONLY_BINARY, value: ":all:" }
                # That command also runs `python -m venv` again, which must not put an older Python into .venv.
                - { name: PULUMI_PYTHON_CMD, value: /share/workspace/.venv/bin/python }
