"""A cluster that was there before Talos: the real kubeadm's files, on machines that know nothing of Talos."""
