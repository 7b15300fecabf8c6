# Copy into .gitlab-ci.yml. Name your spec, and the drills that matter to you.
# The runner must allow Docker-in-Docker, and share /certs/client with its services.
redis-topology:
  image: python:3.15
  services: ["docker:28-dind"]
  timeout: 20 minutes
  interruptible: true
  variables:
    DOCKER_HOST: tcp://docker:2376
    DOCKER_TLS_CERTDIR: /certs
    DOCKER_CERT_PATH: /certs/client
    DOCKER_TLS_VERIFY: "1"
    REDIS_TOPOLOGIES_IMAGE_CACHE: .cache/images
    REDIS_TOPOLOGIES_STRICT: "1"
  cache:
    key: redis-topologies
    paths: [.cache/images]
    when: always
  script:
    - pip install --quiet git+URL-OF-THIS-REPOSITORY
    - redis-topologies verify shop.yaml --drill crash-primary --report reports
  artifacts:
    when: always
    paths: [reports]
    reports: {junit: "reports/*/junit.xml"}
