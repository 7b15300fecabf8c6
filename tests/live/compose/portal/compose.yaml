x-application: &application
  image: redis-topologies/client:1
  user: root
  init: true
  restart: unless-stopped
  volumes: [".:/portal:ro", "${JAVA}:/java:ro"]
  depends_on: [redis]
  environment:
    PYTHONPATH: /portal:/portal/libraries
    PYTHONUNBUFFERED: "1"
    SECRET: ${SECRET}

services:
  redis:
    image: redis-topologies/node:redis-8.8
    entrypoint: [redis-server, --dir, /data, --protected-mode, "no"]
    volumes: ["data:/data"]
  web:
    <<: *application
    entrypoint: [/java/bin/java, "-XX:TieredStopAtLevel=1", -jar, /portal/web/target/portal.jar]
  worker:
    <<: *application
    entrypoint: [python3, -m, celery, --app, jobs, worker, --pool, solo]
  scheduler:
    <<: *application
    entrypoint: [python3, -m, celery, --app, jobs, beat, --scheduler, redbeat.RedBeatScheduler]

volumes: {data: {}}
