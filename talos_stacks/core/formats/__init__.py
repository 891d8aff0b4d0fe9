"""The formats in which earlier releases stored data. What users have stored opens in every later release.

Each function converts old plain data to the current format. It runs once, where the data is read, and only in memory,
so all other code knows one format. ``stack_file`` has those of stack files, ``state`` those of the Pulumi state, and
``records`` those of the records of unfinished work.

These readers of old data are elsewhere, because they register resources or need more than the stored data:

- ``components/state/migrations.py``: old resources
- ``components/changes/kubernetes_version.py``: the images that an early import pinned in a patch
- ``talos_stacks/state/leftovers.py``: the entries that an old replacement left in the state
- ``talos_stacks/lifecycle/node_removal/run.py``: a Membership without the identity of its machine
- ``talos_stacks/lifecycle/workload/store.py``: moves the records of workloads from Node annotations into a ConfigMap
- ``talos_stacks/machineconfig/templates/deprecated.py``: old template variables
- ``talos_stacks/machineconfig/disk_settings.py``: volumes that were selected by their serial number
- ``talos_stacks/engine/project_update/plan.py`` and ``talos_stacks/project/file_history.json``: projects with copies of
  the built-in patches
"""
