"""The flags, feature gates and admission plugins of each version of the Kubernetes components, etcd and Flannel."""

from talos_stacks.machinery.component_arguments.settings import Setting, settings_of
from talos_stacks.machinery.component_arguments.tables import FLAG, GATE, PLUGIN, Table, table_of
