"""The lab: rehearse any stack on simulated machines, without hardware or a cloud account.

A ``rehearsal`` starts one simulator process per stack (``lab``). That process runs the Talos machines (``machine``),
an optional kubeadm cluster (``kubeadm``), the Image Factory (``image_factory``) and the platform APIs (``cloud``), in
an isolated network namespace if possible (``networking``).

The real Pulumi CLI runs the real program on a copy of the stack file. Its provider plugins are fakes
(``fake_providers``) that create machines through the simulator's control socket (``control``).
"""
