"""Flags, feature gates, admission plugins and API resources that Kubernetes versions have removed."""

from collections.abc import Iterator, Mapping

from talos_stacks.versions import Contract

_Removed = Mapping[str, frozenset[str]]


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


# The gates that the previous minor version registers and this one does not. Source: pkg/features/kube_features.go of
# k8s.io/kubernetes and k8s.io/apiserver, and from 1.32 on versioned_feature_list.yaml of k8s.io/kubernetes.
_GATES: Mapping[int, frozenset[str]] = {
    29: _words(
        """
        CSIMigrationvSphere CronJobTimeZone DownwardAPIHugePages GRPCContainerProbe JobMutableNodeSchedulingDirectives
        JobTrackingWithFinalizers LegacyServiceAccountTokenNoAutoGeneration MultiCIDRRangeAllocator OpenAPIV3
        ProbeTerminationGracePeriod RetroactiveDefaultStorageClass SeccompDefault TopologyManager
        """
    ),
    30: _words(
        """
        APISelfSubjectReview CSIMigrationAzureFile ExpandedDNSConfig ExperimentalHostUserNamespaceDefaulting
        IPTablesOwnershipCleanup KubeletPodResources KubeletPodResourcesGetAllocatable
        LegacyServiceAccountTokenTracking MinimizeIPTablesRestore ProxyTerminatingEndpoints RemoveSelfLink
        SecurityContextDeny
        """
    ),
    31: _words(
        """
        APIPriorityAndFairness CSIMigrationRBD CSINodeExpandSecret ConsistentHTTPGetHandlers
        CustomResourceValidationExpressions DefaultHostNetworkHostPortsInPodTemplates InTreePluginAWSUnregister
        InTreePluginAzureDiskUnregister InTreePluginAzureFileUnregister InTreePluginGCEUnregister
        InTreePluginOpenStackUnregister InTreePluginRBDUnregister InTreePluginvSphereUnregister JobReadyPods
        ReadWriteOncePod ServiceNodePortStaticSubrange SkipReadOnlyValidationGCE
        """
    ),
    32: _words(
        """
        CloudDualStackNodeIPs DRAControlPlaneController HPAContainerMetrics KMSv2 KMSv2KDF
        LegacyServiceAccountTokenCleanUp MinDomainsInPodTopologySpread NewVolumeManagerReconstruction
        NodeOutOfServiceVolumeDetach PodHostIPs ServerSideApply ServerSideFieldValidation StableLoadBalancerNodeSet
        ValidatingAdmissionPolicy ZeroLimitedNominalConcurrencyShares
        """
    ),
    33: _words(
        """
        APIListChunking AdmissionWebhookMatchConditions AggregatedDiscoveryEndpoint AppArmor AppArmorFields CPUManager
        DisableCloudProviders DisableKubeletCloudCredentialProviders EfficientWatchResumption JobPodFailurePolicy
        KubeProxyDrainingTerminatingNodes PDBUnhealthyPodEvictionPolicy PersistentVolumeLastPhaseTransitionTime
        RemainingItemCount VolumeCapacityPriority WatchBookmark
        """
    ),
    34: _words(
        """
        DevicePluginCDIDevices ElasticIndexedJob LegacySidecarContainers PodDisruptionConditions
        StatefulSetStartOrdinal
        """
    ),
    35: _words(
        """
        AllowServiceLBStatusOnNonLB ComponentSLIs CronJobsScheduledAnnotation LoadBalancerIPMode PodIndexLabel
        ProbeHostPodSecurityStandards SizeMemoryBackedVolumes StatefulSetAutoDeletePVC StrictCostEnforcementForVAP
        StrictCostEnforcementForWebhooks UserNamespacesPodSecurityStandards
        """
    ),
    36: _words(
        """
        CSIMigrationPortworx HonorPVReclaimPolicy InPlacePodVerticalScalingAllocatedStatus
        InTreePluginPortworxUnregister MemoryManager ServiceTrafficDistribution StructuredAuthorizationConfiguration
        TopologyAwareHints WatchFromStorageWithoutResourceVersion
        """
    ),
    37: _words(
        """
        APIServerTracing AnonymousAuthConfigurableEndpoints AnyVolumeDataSource AuthorizeNodeWithSelectors
        AuthorizeWithSelectors BtreeWatchCache ConsistentListFromCache GangScheduling JobBackoffLimitPerIndex
        JobPodReplacementPolicy JobSuccessPolicy LogarithmicScaleDown OrderedNamespaceDeletion PodLifecycleSleepAction
        PodLifecycleSleepActionAllowZero PreventStaticPodAPIReferences RelaxedDNSSearchValidation
        ResilientWatchCacheInitialization RetryGenerateName SchedulerQueueingHints SidecarContainers
        StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf StructuredAuthenticationConfiguration
        WorkloadAwarePreemption
        """
    ),
}
# Source: Kubernetes's changelogs.
_FLAGS: Mapping[int, _Removed] = {
    31: {
        "kubelet": _words("keep-terminated-pod-volumes iptables-masquerade-bit iptables-drop-bit"),
        "kube-controller-manager": _words(
            """
            volume-host-cidr-denylist volume-host-allow-local-loopback horizontal-pod-autoscaler-upscale-delay
            horizontal-pod-autoscaler-downscale-delay
            """
        ),
    },
    33: {"kube-apiserver": _words("cloud-config")},
    34: {"kubelet": _words("cloud-config")},
    35: {"kubelet": _words("pod-infra-container-image")},
    37: {
        "kubelet": _words(
            """
            application-metrics-count-limit boot-id-file container-hints containerd containerd-namespace
            enable-load-reader event-storage-age-limit event-storage-event-limit global-housekeeping-interval
            log-cadvisor-usage machine-id-file storage-driver-user storage-driver-password storage-driver-host
            storage-driver-db storage-driver-table storage-driver-secure storage-driver-buffer-duration
            """
        )
    },
}
_PLUGINS: Mapping[int, frozenset[str]] = {30: _words("SecurityContextDeny")}
_RESOURCES: Mapping[int, tuple[str, ...]] = {
    29: ("networking.k8s.io/v1alpha1/clustercidrs",),
    32: ("resource.k8s.io/v1alpha3/podschedulingcontexts",),
    37: ("scheduling.k8s.io/v1alpha2/podgroups", "scheduling.k8s.io/v1alpha2/workloads"),
}


def removed_in(component: str, kind: str, name: str, target: Contract) -> Contract | None:
    """Return the version, up to ``target``, that removed a `flag`, `feature gate` or `admission plugin`."""
    for minor in _minors(target):
        removed = {
            "flag": _FLAGS.get(minor, {}).get(component, frozenset()),
            "feature gate": _GATES.get(minor, frozenset()),
            "admission plugin": _PLUGINS.get(minor, frozenset()),
        }
        if name in removed[kind]:
            return Contract(1, minor)
    return None


def resources_removed_by(target: Contract) -> tuple[str, ...]:
    """Return the resources, as GROUP/VERSION/PLURAL, that the previous minor version stores and this one drops."""
    return _RESOURCES.get(target.minor, ())


def _minors(target: Contract) -> Iterator[int]:
    return (minor for minor in sorted({*_GATES, *_FLAGS, *_PLUGINS}) if minor <= target.minor)
