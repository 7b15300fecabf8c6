#!/usr/bin/env bash
# Stands in for docker:dind, which needs a privileged container: serves the machine's engine with TLS, in the job's network only.
set -euo pipefail
until [ -e /certs/client/ready ]; do sleep 0.2; done
cat >/tmp/haproxy.cfg <<CONFIG
global
    maxconn 500
listen docker
    mode tcp
    timeout connect 10s
    timeout client 1h
    timeout server 1h
    bind :2376 ssl crt /certs/client/cert.pem ca-file /certs/client/ca.pem verify required
    server engine unix@/run/engine.sock
CONFIG
exec haproxy -db -f /tmp/haproxy.cfg
