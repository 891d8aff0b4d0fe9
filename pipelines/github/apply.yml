# After a merge: save each stack's plan. Once the environment's reviewers approve, apply exactly these plans, one stack
# at a time in the order of `rollout.after`. The first failure stops the rest.
name: apply
on:
  push:
    branches: [main]
    paths: ["**.yaml", "**.yml", "patches/**", "talos-stacks.json"]
  workflow_dispatch: # resumes a rollout with new plans
permissions:
  contents: read
concurrency:
  group: apply
  cancel-in-progress: false # canceling an update would leave nodes partly updated

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: preview
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: pipelines/run plan --all
        env: &state
          GITHUB_TOKEN: ${{ github.token }} # Pulumi downloads plugins through GitHub's rate-limited API
          TALOS_STACKS_TRUST_PLATFORM: ${{ vars.TALOS_STACKS_TRUST_PLATFORM }}
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: plans
          path: plan-*.json
          overwrite: true # for a repeated job

  apply:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    environment: production
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: plans
      - run: pipelines/run apply --all
        env: *state
