"""Controllers that apply configuration changes to the static pods and the kubelet of a running machine."""
