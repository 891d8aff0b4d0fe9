"""Create and restore etcd snapshots. They are encrypted with age, and never written to disk in plaintext.

To create one (``create``): pick a healthy voter, stream its snapshot through the integrity check (``content``) and the
encryption (``encryption``), and store it in a folder or a bucket (``storage``). Without quorum, it copies a file.
The ``precaution`` does that before a step that cannot be undone, with the defaults of ``settings``.

To restore one (``restore``):

1. Find the state of every control plane. A leader stops the restore, unless etcd is corrupt or the operator insists.
2. Compare the cluster that the snapshot was taken from with this one (``content``).
3. After the confirmation, repeat step 1, and wipe the etcd data on all control planes.
4. Upload the snapshot with a higher ``revision`` to one of them, and bootstrap etcd from it. A new cluster starts here.
5. Require that revision of the running etcd (``proof``).
6. Wait until the other control planes have joined, and give each worker a Node.
"""
