#!/bin/sh
# Prints the version of Rust that releases are built with. The Dockerfile pins it.
sed -n 's/^ARG BUILD_IMAGE=.*rust:\([0-9.]*\).*/\1/p' "$(dirname "$0")/../Dockerfile"
