x-application: &application
  image: redis-topologies/client:1
  entrypoint: [python3]
  user: root
  init: true
  restart: unless-stopped
  volumes: [".:/shop:ro"]
  depends_on: {redis: {condition: service_healthy}}
  environment:
    CLEANUP_SECONDS: ${CLEANUP_SECONDS:-0}
    PYTHONPATH: /shop:/shop/libraries
    QUEUE_URL: redis://:${SECRET}@redis:${PORT}/0
    CACHE_URL: redis://:${SECRET}@redis:${PORT}/1

services:
  redis:
    image: redis-topologies/node:redis-8.8
    entrypoint: [sh, -c, 'exec redis-server --dir /data --protected-mode no --port ${PORT} $${SECRET:+--requirepass "$$SECRET"}']
    env_file: .env
    volumes: ["data:/data"]
    networks: [back]
    healthcheck: {test: [CMD, redis-cli, -p, "${PORT}", ping], interval: 1s}
  web:
    <<: *application
    command: [/shop/shop.py]
    networks: [back, default]
  worker:
    <<: *application
    command: [-m, rq.cli, worker, --quiet, --worker-class, rq.SimpleWorker, --url, "redis://:${SECRET}@redis:${PORT}/0"]
    networks: [back]
  scheduler:
    <<: *application
    command: [/shop/scheduler.py]
    depends_on: []
    networks: [back]
  database:
    <<: *application
    command: [-c, "import signal; signal.pause()"]
    depends_on: []
    networks: [back]

networks: {back: {internal: true}}
volumes: {data: {}}
