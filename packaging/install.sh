#!/bin/sh
# Installs deadheat's Debian package with its dependencies, and checks that it works. The GitHub Action and the Dockerfile use this.
set -eu
if [ $# -ne 1 ] || [ ! -f "$1" ]; then
    echo "usage: install.sh PACKAGE.deb; the file must exist" >&2
    exit 2
fi
as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}
as_root apt-get update -qq
# The package only recommends a clang that has the pass, and CI machines often leave recommended packages out.
offered=$(apt-cache pkgnames clang-)
clang=
for version in 19 20 21 23 22; do
    if echo "$offered" | grep -qx "clang-$version"; then clang=clang-$version; fi
done
as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "$(realpath -- "$1")" $clang g++ cmake make meson
deadheat doctor
