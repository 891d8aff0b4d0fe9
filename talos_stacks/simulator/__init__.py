"""The lab: rehearse any stack on simulated machines, without hardware or a cloud account.

``talos-stacks-lab`` (``cli``, ``bringup``, ``lifecycle``) starts one simulator process per stack (``simulation``,
``server``). That process runs the Talos machines (``machine``), an optional kubeadm cluster (``kubeadm``), the Image
Factory (``factory``) and the cloud APIs (``openstack``, ``scaleway``), in an isolated network namespace if possible.

The real Pulumi CLI runs the real program on a copy of the stack file (``project``). Its provider plugins are fakes
(``fake_providers``) that create machines through the simulator's control socket (``control``).
"""
