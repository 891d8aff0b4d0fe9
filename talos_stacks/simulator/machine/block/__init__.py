"""Block devices: the install disk, the partitions on each disk, and the volumes that Talos provisions on them."""
