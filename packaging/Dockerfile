# An image for CI systems. Build it in a directory that has this file, install.sh and the package:
#     docker build -t deadheat .
# For a Rust project, add: --build-arg BASE=rust:1-bookworm
ARG BASE=debian:12
FROM ${BASE}
COPY install.sh deadheat_*_amd64.deb /tmp/deadheat/
RUN sh /tmp/deadheat/install.sh /tmp/deadheat/deadheat_*_amd64.deb && rm -rf /tmp/deadheat /var/lib/apt/lists/*
