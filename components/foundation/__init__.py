"""Shared Scaleway infrastructure for a cluster and its workloads: network, database and storage."""

from .foundation import Foundation
from .lookup import check_cluster_fits, find_network, load_settings
