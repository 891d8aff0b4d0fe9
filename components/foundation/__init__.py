"""What stands before a cluster on Scaleway, and what its programs use: docs/adr/0048."""

from .foundation import Foundation
from .lookup import find_network, look_at, settings_in
