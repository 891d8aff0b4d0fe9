equivalent:
  components/changes/kubernetes_version.py:
    '_changes_minor_version always version': Each outdated tag names a version.
  components/changes/talos_version.py:
    'untested_upgrades always version': Each outdated tag names a version.
