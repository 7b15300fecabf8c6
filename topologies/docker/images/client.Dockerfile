# The image of clients, backup agents and helpers. The toolkit builds it by itself when it is first needed (image_recipes.py).
# This file is for pipelines that build all their images with Docker:
#     docker build --tag redis-topologies/client:1 - < client.Dockerfile
ARG BASE=python:3.13-slim-trixie
FROM $BASE
RUN apt-get -q update \
    && apt-get -qy install --no-install-recommends redis-tools iproute2 iptables procps e2fsprogs restic restic-rest-server \
        openssh-client ca-certificates tzdata \
    && rm -rf /var/lib/apt/lists/*
RUN python3 -m pip install --no-cache-dir --root-user-action=ignore redis~=8.2 hiredis~=3.5 pydantic~=2.14 cronsim~=2.9
LABEL redis-topologies.image=client
CMD ["python3"]
