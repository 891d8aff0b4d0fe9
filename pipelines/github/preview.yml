# Comment on a pull request with the preview of all stacks. The job has secrets, so it runs the target branch's code
# and workflow, and takes only the stack files and patches from the pull request.
name: preview
on:
  pull_request_target: # zizmor: ignore[dangerous-triggers] no code from the pull request runs
    branches: [main] # anyone could change the code on another branch
    paths: ["**.yaml", "**.yml", "patches/**"]
permissions: {}
concurrency:
  group: preview-${{ github.event.pull_request.number }}
  cancel-in-progress: true

jobs:
  preview:
    # Forks get no secrets.
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ${{ vars.TALOS_STACKS_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 60
    environment: preview
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          ref: refs/heads/main
          fetch-depth: 0 # all branches, including the pull request's
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        if: runner.environment == 'github-hosted' # a self-hosted runner brings its own
        with:
          python-version: "3.15"
      - run: make setup # in a step of its own, which has no secrets
      - run: exec pipelines/run request "$REQUEST" --all
        env:
          REQUEST: ${{ github.event.pull_request.head.sha }}
          GITHUB_TOKEN: ${{ github.token }}
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_DEFAULT_ORGANIZATION: ${{ vars.PULUMI_DEFAULT_ORGANIZATION }}
