"""Commands on whole stacks, which Pulumi deploys in a lab, meet ordinary mistakes and accidents."""
