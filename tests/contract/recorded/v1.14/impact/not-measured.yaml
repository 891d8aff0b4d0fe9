# The groups of live keys that edits.json lacks, by reason.
The kernel had no driver for this kind of link:
  [BondConfig, DummyLinkConfig, VLANConfig, VRFConfig, WireguardConfig, KubeSpanEndpointsConfig]
Talos gives an alias only to a physical port, and the container had a veth: [LinkAliasConfig]
The network had no such peer or service: [BGPInstanceConfig, HCloudVIPConfig, SideroLinkConfig]
A container has no disks:
  - ExistingVolumeConfig
  - ExternalVolumeConfig
  - FilesystemScrubConfig
  - FilesystemTrimConfig
  - LVMLogicalVolumeConfig
  - LVMVolumeGroupConfig
  - RAIDArrayConfig
  - RawVolumeConfig
  - SwapVolumeConfig
  - VolumeConfig
  - machine.features.imageCache
Talos does not run the controller in a container: [OOMConfig, PCIDriverRebindConfig, machine.kernel, machine.udev]
It would change the kernel or a device of the host: [WatchdogTimerConfig, ZswapConfig]
It conflicts with the node's HostnameConfig: [machine.features.stableHostname]
Talos accepts only one value: [persist, version]
Talos 1.15 has added them, or lets a part of them change without a reboot; they follow its source:
  - ContentLibraryConfig
  - CPUScalingConfig
  - DiskSMARTConfig
  - InlineDataVolumeConfig
  - machine.features.trustdCheckExtKeyUsage
  - MacVLANConfig
  - NetworkLinkIngressConfig
  - SecurityProfileConfig
  - StaticEndpointsConfig
  - StoragePoolConfig
  - VirtualMachineProfileConfig
  - VXLANConfig
  - WorkloadResourceConfig
