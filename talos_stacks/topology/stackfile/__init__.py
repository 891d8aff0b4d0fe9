"""Read ``Pulumi.<stack>.yaml`` the way Pulumi does, and keep the line number of each value.

No Pulumi CLI, credentials or passphrase are needed. Encrypted values stay encrypted, as maps with the key ``secure``.
"""

from talos_stacks.topology.stackfile.reading import (
    CLUSTER,
    KEYS,
    PARTS,
    NoStackError,
    StackFileContents,
    StackFileError,
    missing_cluster_error,
    names,
    path_of,
    read,
)
