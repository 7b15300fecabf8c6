# Include from .gitlab-ci.yml, with check.sh next to your Pulumi program. GITLAB_TOKEN may write notes (scope api).
# The runner must allow Docker-in-Docker, and share /certs/client with its services.
redis-topology:
  image: python:3.15
  services: ["docker:28-dind"]
  timeout: 30 minutes
  interruptible: true
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
      changes: ["infrastructure/**/*"]
  variables:
    GIT_DEPTH: "0"
    PROJECT: infrastructure
    DRILLS: crash-primary switchover
    DOCKER_HOST: tcp://docker:2376
    DOCKER_TLS_CERTDIR: /certs
    DOCKER_CERT_PATH: /certs/client
    DOCKER_TLS_VERIFY: "1"
    REDIS_TOPOLOGIES_IMAGE_CACHE: $CI_PROJECT_DIR/.cache/images
    PULUMI_HOME: $CI_PROJECT_DIR/.cache/pulumi
  cache:
    key: redis-topologies
    paths: [.cache/images, .cache/pulumi/plugins]
    when: always
  before_script:
    - command -v pulumi || curl --fail --silent --show-error --location https://get.pulumi.com | sh
    - python3 -m venv "$PROJECT/.venv"
    - export PATH="$PWD/$PROJECT/.venv/bin:$HOME/.pulumi/bin:$PATH"
    - pip install --quiet --requirement "$PROJECT/requirements.txt"
  script:
    - bash "$PROJECT/check.sh" "$PROJECT" "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" $DRILLS
  after_script:
    - |
      if [ -n "$GITLAB_TOKEN" ] && [ "$CI_JOB_STATUS" != canceled ] && [ -f reports/comment.md ]; then
        curl --silent --fail --header "PRIVATE-TOKEN: $GITLAB_TOKEN" --data-urlencode "body@reports/comment.md" \
          "$CI_API_V4_URL/projects/$CI_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes" > /dev/null
      fi
  artifacts:
    when: always
    paths: [reports]
    reports: {junit: "reports/*/junit.xml"}
