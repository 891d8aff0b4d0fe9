# yaml-language-server: $schema=docs/stack.schema.json
# Shared infrastructure for Pulumi.staging.yaml and its applications (docs/how-to/scaleway.md#use-a-foundation). Omit any part, or set its id to use an existing one.
# Deploy this stack before the stack staging. Before a preview, set the API key:
#   pulumi config set --secret scalewayAccessKey
#   pulumi config set --secret scalewaySecretKey
config:
  talos-stacks:foundation:
    name: staging
    project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
    zone: fr-par-1
    network: { subnet: 172.16.20.0/24 }
    # Reserve the public address first: scw vpc-gw ip create
    gateway: { address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513, inside: 172.16.20.2 }
    database: { type: DB-DEV-S, password: { version: 1 } } # change the version to rotate the password
    buckets: { uploads: { versioning: true } }
    registry: {}
    secrets: { session-key: {} } # created empty; add the value yourself
