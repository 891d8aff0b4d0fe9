# include: { local: pipelines/gitlab.yml }, and set STACKS below. pipelines/README.md says which variables it needs, and
# how a merge request is kept from changing the jobs that hold them.
stages: [validate, preview, plan, apply, drift]

.stacks:
  parallel:
    matrix:
      - STACK: [prod] # the stacks of these pipelines

.job:
  image: golang:1.26-trixie
  variables:
    GIT_DEPTH: 0
  before_script:
    - apt-get update --quiet && apt-get install --quiet --yes make python3-venv

# Runs what a request brings, and holds no secret.
.open:
  extends: .job
  stage: validate
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    TARGET: $CI_MERGE_REQUEST_DIFF_BASE_SHA
    XDG_CACHE_HOME: $CI_PROJECT_DIR/.cache
  cache:
    key:
      files: [requirements.txt]
    paths: [.cache]

# Holds secrets, so nothing reaches it that the jobs above may have written: no cache, no artifact, no working copy.
.closed:
  extends: [.job, .stacks]
  variables:
    GIT_STRATEGY: clone
  cache: []
  dependencies: []

files:
  extends: .open
  script:
    - pipelines/run validate
  artifacts:
    paths: [out/]
    expire_in: 1 week

# The lab is a network namespace, which a runner in a container may not make. The stack lab does without; others want
# a runner that allows user namespaces.
rehearse:
  extends: .open
  parallel:
    matrix:
      - STACK: [lab] # the stacks to bring up on simulated machines
  script:
    - make rehearse STACK="$STACK"
  artifacts:
    when: always
    paths: [out/rehearsal-$STACK.html]
    expose_as: rehearsal

preview:
  extends: .closed
  stage: preview
  rules:
    # Forks get no secret, and anybody could write the program of another target branch.
    - if: >-
        $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID &&
        $CI_MERGE_REQUEST_TARGET_BRANCH_NAME == $CI_DEFAULT_BRANCH
      changes: ["Pulumi.*.yaml", "patches/**/*"]
  environment: &reads
    name: preview/$STACK
    action: access # its variables, without a deployment
  script:
    # The program of the target branch, with stack files and patches of the request.
    - git archive --format tar.gz --prefix request/ --output /tmp/request.tar.gz "$CI_COMMIT_SHA"
    - git checkout --quiet --force "$CI_MERGE_REQUEST_DIFF_BASE_SHA"
    - pipelines/run take /tmp/request.tar.gz
    - pipelines/run preview "$STACK"

plan:
  extends: .closed
  stage: plan
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: ["Pulumi.*.yaml", "patches/**/*"]
  resource_group: $STACK
  environment: *reads
  script:
    - pipelines/run plan "$STACK"
  artifacts:
    paths: [plan-$STACK.json]
    expire_in: 1 day

apply:
  extends: .closed
  stage: apply
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: ["Pulumi.*.yaml", "patches/**/*"]
      when: manual
  dependencies: [plan]
  resource_group: $STACK # one after the other, also of two pipelines
  interruptible: false
  environment: production/$STACK
  script:
    - pipelines/run apply "$STACK"

drift:
  extends: .closed
  stage: drift
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  resource_group: $STACK
  environment: *reads
  script:
    - pipelines/run drift "$STACK"
