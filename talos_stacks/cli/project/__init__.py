"""Read and write a project's files: Pulumi.yaml, stack files and their Git revisions."""
