"""The fields of KubeletConfiguration and their types. Talos decodes it strictly before it starts the kubelet."""

from typing import Any

_NAMES_BY_TYPE = {
    "a number": """
        containerLogMaxFiles containerLogMaxWorkers eventBurst eventRecordQPS evictionMaxPodGracePeriod healthzPort
        imageGCHighThresholdPercent imageGCLowThresholdPercent iptablesDropBit iptablesMasqueradeBit kubeAPIBurst
        kubeAPIQPS maxOpenFiles maxParallelImagePulls maxPods memoryThrottlingFactor nodeLeaseDurationSeconds
        nodeStatusMaxImages oomScoreAdj podPidsLimit podsPerCore port readOnlyPort registryBurst registryPullQPS""",
    "true or false": """
        cgroupsPerQOS cpuCFSQuota enableContentionProfiling enableControllerAttachDetach enableDebugFlagsHandler
        enableDebuggingHandlers enableProfilingHandler enableServer enableSystemLogHandler enableSystemLogQuery
        failCgroupV1 failSwapOn kernelMemcgNotification localStorageCapacityIsolation makeIPTablesUtilChains
        mergeDefaultEvictionSettings protectKernelDefaults registerNode rotateCertificates runOnce seccompDefault
        serializeImagePulls serverTLSBootstrap singleProcessOOMKill""",
    "a duration string such as 30s": """
        containerLogMonitorInterval cpuCFSQuotaPeriod cpuManagerReconcilePeriod evictionPressureTransitionPeriod
        fileCheckFrequency httpCheckFrequency imageMaximumGCAge imageMinimumGCAge nodeStatusReportFrequency
        nodeStatusUpdateFrequency runtimeRequestTimeout shutdownGracePeriod shutdownGracePeriodCriticalPods
        streamingConnectionIdleTimeout syncFrequency volumeStatsAggPeriod""",
    "a string": """
        address apiVersion cgroupDriver cgroupRoot clientCertificateKeyAlgorithm clusterDomain
        configMapAndSecretChangeDetectionStrategy containerLogMaxSize containerRuntimeEndpoint contentType
        cpuManagerPolicy hairpinMode healthzBindAddress imagePullCredentialsVerificationPolicy imageServiceEndpoint
        kind kubeReservedCgroup kubeletCgroups memoryManagerPolicy memoryReservationPolicy podCIDR podLogsDir
        providerID reservedSystemCPUs resolvConf serverCertificateKeyAlgorithm showHiddenMetricsForVersion
        staticPodPath staticPodURL systemCgroups systemReservedCgroup tlsCertFile tlsMinVersion tlsPrivateKeyFile
        topologyManagerPolicy topologyManagerScope volumePluginDir""",
    "a map of strings": """
        cpuManagerPolicyOptions defaultPodSysctls evictionHard evictionMinimumReclaim evictionSoft
        evictionSoftGracePeriod kubeReserved qosReserved systemReserved topologyManagerPolicyOptions""",
    "a list or a map": """
        allowedUnsafeSysctls authentication authorization clusterDNS crashLoopBackOff enforceNodeAllocatable
        featureGates logging memorySwap preloadedImagesVerificationAllowlist registerWithTaints reservedMemory
        shutdownGracePeriodByPodPriority staticPodURLHeader tlsCipherSuites tlsCurvePreferences tracing
        userNamespaces""",
}
KUBELET_SETTINGS = {name: expected for expected, names in _NAMES_BY_TYPE.items() for name in names.split()}
"""The expected type of each setting in Kubernetes 1.31 to 1.38."""


def has_expected_type(value: Any, expected: str) -> bool:
    """Return whether a value has the expected type. Lists and nested objects are not checked."""
    match expected:
        case "a number":
            return isinstance(value, int | float) and not isinstance(value, bool)
        case "true or false":
            return isinstance(value, bool)
        case "a string" | "a duration string such as 30s":
            return isinstance(value, str)
        case "a map of strings":
            return isinstance(value, dict) and all(isinstance(item, str) for item in value.values())
    return True
