# Include from .gitlab-ci.yml, with check.sh next to your Pulumi program. The runner needs the shell executor, Docker, Pulumi and
# Python: nodes are published on the loopback address of the Docker host. GITLAB_TOKEN may write notes (scope api).
redis-topology:
  tags: [shell]
  timeout: 30 minutes
  resource_group: redis-topology # one at a time: the stack has the same name in each merge request
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
      changes: ["infrastructure/**/*"]
  variables:
    GIT_DEPTH: "0"
    PROJECT: infrastructure
    DRILLS: crash-primary switchover
  before_script:
    - python3 -m venv "$PROJECT/.venv"
    - export PATH="$PWD/$PROJECT/.venv/bin:$PATH"
    - pip install --quiet --requirement "$PROJECT/requirements.txt"
  script:
    - bash "$PROJECT/check.sh" "$PROJECT" "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" $DRILLS
  after_script:
    - |
      if [ -n "$GITLAB_TOKEN" ] && [ -f reports/comment.md ]; then
        curl --silent --fail --header "PRIVATE-TOKEN: $GITLAB_TOKEN" --data-urlencode "body@reports/comment.md" \
          "$CI_API_V4_URL/projects/$CI_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes" > /dev/null
      fi
  artifacts:
    when: always
    paths: [reports]
    reports: {junit: "reports/*/junit.xml"}
