# An application that joins a stack. In this folder:
#
#   (umask 077; redis-topologies connection --stack shop --inside --env > .env)
#   docker compose run --rm counter        # prints 1, then 2, …
services:
  counter:
    image: ${COUNTER_IMAGE:-redis:8.0}   # your application; most take REDIS_URL as it is
    command: [sh, -c, 'REDISCLI_AUTH=$$REDIS_PASSWORD redis-cli -c -h $$REDIS_HOST -p $$REDIS_PORT --user $$REDIS_USERNAME INCR visits']
    env_file: .env                                      # 1: REDIS_URL and its parts

networks:                                               # 2
  default: {name: "${REDIS_NETWORK}", external: true}   # 3: all services join the stack's network
