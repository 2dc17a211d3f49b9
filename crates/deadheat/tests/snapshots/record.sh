#!/bin/bash
# Records the findings that the snapshots render, with the deadheat on PATH. Needed only when hunts store something new.
# usage: record.sh [c|cpp|rs]...    Afterwards, run the tests with DEADHEAT_UPDATE=1.
set -eu
here=$(dirname "$(readlink -f "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$here"/programs/* "$work"
cd "$work"
[ $# -gt 0 ] || set -- c cpp rs
for language; do
    case $language in
    c) deadheat cc -g -O1 -pthread kinds.c -o kinds ;;
    cpp) deadheat c++ -std=c++20 -g -O1 -pthread kinds.cpp -o kinds ;;
    rs) deadheat rustc --edition 2024 -g -C debug-assertions=off kinds.rs -o kinds ;;
    esac
    for kind in data-race atomicity-violation deadlock lost-wakeup hang order-violation crash sync-misuse stale-read; do
        [ "$language-$kind" != rs-stale-read ] || deadheat rustc --edition 2021 -g -C opt-level=1 parker.rs -o kinds
        case $kind in
        data-race) extent=(--runs 2 --walks 0) ;;
        sync-misuse) extent=(--budget 10m --fail-fast) ;;
        *) extent=(--budget 10m --fail-fast --fail-on harmful) ;;
        esac
        deadheat hunt -q -j1 "${extent[@]}" --store "$language-$kind" --format json \
            -- ./kinds $kind </dev/null >report.json || [ $? = 1 ]
        # Only the first finding is kept, without this machine's paths.
        python3 - "$work" >"$here/findings/$language-$kind.json" <<'END'
import json, sys
unused = lambda fields: {key: value for key, value in fields.items() if key not in ("module", "passing", "position")}
finding = json.load(open("report.json"), object_hook=unused)["findings"][0]
print(json.dumps(finding, separators=(",", ":")).replace(sys.argv[1], "$PROGRAMS"))
END
    done
done
