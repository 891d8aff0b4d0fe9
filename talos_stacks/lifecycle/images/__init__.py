"""Upload a boot image to object storage, for a cloud to import.

1. Download the first bytes, and check that they are an importable qcow2 header.
2. Stop if the bucket already has the complete file and its checksum.
3. Stream the image into the bucket, then write its checksum file.
"""
