# Every night: report each stack's drift in an issue, and close the issue when the drift is gone.
# In a public repository, GitHub disables this schedule after 60 days without activity.
name: drift
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions: {}
concurrency:
  group: drift
  cancel-in-progress: false

jobs:
  drift:
    runs-on: ${{ vars.TALOS_STACKS_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 60
    environment: preview
    permissions:
      contents: read
      issues: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        if: runner.environment == 'github-hosted' # a self-hosted runner brings its own
        with:
          python-version: "3.15"
      - run: make setup # in a step of its own, which has no secrets
      - run: exec pipelines/run drift --all
        env:
          GITHUB_TOKEN: ${{ github.token }}
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_DEFAULT_ORGANIZATION: ${{ vars.PULUMI_DEFAULT_ORGANIZATION }}
