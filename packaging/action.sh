#!/bin/bash
# The steps of the GitHub Action, `install` and `test`. Its inputs are in variables, which action.yml sets.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

install_package() {
    local package=${INPUT_PACKAGE:-} version download
    if [ -z "$package" ]; then
        if command -v deadheat >/dev/null; then
            return
        elif [ -z "${ACTION_REPOSITORY:-}" ]; then
            echo "::error::deadheat is not installed. Name its .deb in the input \`package\`."
            exit 2
        fi
        version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$here/../Cargo.toml" | head -n 1)
        package=$GITHUB_SERVER_URL/$ACTION_REPOSITORY/releases/download/v$version/deadheat_${version}_amd64.deb
    fi
    if [[ $package == https://* ]]; then
        download=$(mktemp -d "$RUNNER_TEMP/deadheat-package.XXXXXX")/deadheat.deb
        curl --fail --silent --show-error --location --proto '=https' --retry 3 --output "$download" "$package"
        package=$download
    fi
    sh "$here/install.sh" "$package"
}

run_tests() {
    local reports token status=0 arguments=() cache=$RUNNER_TEMP/deadheat-cache/${INPUT_CACHE_KEY:-default}
    reports=$(mktemp -d "$RUNNER_TEMP/deadheat-reports.XXXXXX")
    mkdir -p "$cache"
    # xargs reads quotes as a shell does, and expands nothing.
    if ! xargs --no-run-if-empty printf '%s\0' <<<"${INPUT_ARGUMENTS:-}" >"$reports/arguments"; then
        echo "::error::The input \`arguments\` has an unmatched quote."
        exit 2
    fi
    mapfile -d '' arguments <"$reports/arguments"

    # What a build or a test prints must not be taken for a workflow command.
    token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
    echo "::stop-commands::$token"
    deadheat test --cache "$cache" --also "sarif:$reports/deadheat.sarif" --also "github:$reports/annotations" \
        --also "markdown:$reports/summary.md" "${arguments[@]}" </dev/null 2>&1 || status=$?
    printf '\n::%s::\n' "$token"

    echo "status=$status" >>"$GITHUB_OUTPUT"
    if [ -f "$reports/summary.md" ]; then
        cat "$reports/annotations"
        cat "$reports/summary.md" >>"$GITHUB_STEP_SUMMARY"
        echo "sarif=$reports/deadheat.sarif" >>"$GITHUB_OUTPUT"
    else
        echo "::error::deadheat ended with status $status and wrote no report. The log says why."
        printf '## deadheat\n\nNothing was tested. The log says why.\n' >>"$GITHUB_STEP_SUMMARY"
    fi
    exit "$status"
}

case ${1:-} in
install) install_package ;;
test) run_tests ;;
*)
    echo "usage: action.sh install|test" >&2
    exit 2
    ;;
esac
