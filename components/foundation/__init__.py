"""Shared Scaleway infrastructure for a cluster and its workloads: network, database and storage (ADR 48)."""

from .foundation import Foundation
from .lookup import find_network, look_at, settings_in
