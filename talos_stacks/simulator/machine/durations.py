"""How long things take on a simulated machine, in simulated seconds."""

BOOT = 20.0  # from power-on until the Talos API serves
FIRMWARE = 10.0  # from a reboot to the next boot; a client that polls every second must notice the outage
INSTALL = 24.0  # writing the disk, after the pull of the installer
INSTALL_RETRY = 30.0  # between two unattended installations; Talos backs off exponentially
VOLUME = 5.0  # from a configuration until its user volumes are provisioned
VOLUME_RETRY = 30.0  # the retry ticker in Talos's volume_manager.go
UPGRADE = 30.0  # running the installer next to the running version
PULL = 6.0  # pulling an image
DIAL_TIMEOUT = 30.0  # until a connection to a silent registry fails
PULL_BACKOFF = 40.0  # between the kubelet's attempts to pull; the real pause doubles from 10 to 300 s
DOWNLOAD = 2.0  # downloading a manifest
FATAL = 10.0  # from a fatal error to the reboot
STOP = 4.0  # stopping pods and services before a reboot
POWER_OFF = 10.0  # from the end of the Talos API until the power is off; not measured on a real machine
CRI = 2.0  # until the container runtime is up
NETWORK = 2.0  # until a live network change is in the kernel; the longest seen on Talos 1.13.9
KUBELET = 3.0
LEASE_RENEWAL = 10.0  # a quarter of the kubelet's nodeLeaseDurationSeconds
NODE_GRACE_PERIOD = 50.0  # kube-controller-manager's --node-monitor-grace-period
API_SERVER = 8.0  # from a healthy etcd until the API server serves
STATIC_POD_POLL = 20.0  # until the kubelet sees a changed static pod
CERTIFICATES = 3.0  # reissuing the control plane certificates
FLAG_PARSING = 0.5  # until a component with a bad flag exits
RETRY = 3.0  # between two attempts of any retried operation
