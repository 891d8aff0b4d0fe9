"""Read ``Pulumi.<stack>.yaml`` the way Pulumi does, and keep the line number of each value.

No Pulumi CLI, credentials or passphrase are needed. Encrypted values stay encrypted, as maps with the key ``secure``.
"""

from talos_stacks.topology.stackfile.reading import (
    CLUSTER,
    MisplacedKeysError,
    NoStackError,
    StackFileContents,
    missing_cluster_error,
    names,
    path_of,
    project_file_errors,
    read,
    read_clusters,
    settings_files,
)
from talos_stacks.topology.stackfile.syntax import KEYS, PARTS, StackFileError
