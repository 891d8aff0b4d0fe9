"""Check, order and write the stack files of a project, which Pulumi calls a workspace."""
