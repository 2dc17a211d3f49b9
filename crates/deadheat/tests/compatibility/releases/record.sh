#!/bin/sh
# Records the fixtures of a release: record.sh INSTALLATION NAME, where INSTALLATION is the dist directory in
# a checkout of that release.
# Needs ctest, zstd and python3. Add cargo.txt by hand: one line of expected exit status and arguments for each call of
# `cargo deadheat`, covering all its commands and options. The files of a release are never changed afterwards.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
installation=$(cd "$1" && pwd)
out=$here/$2
# Stores and reports name this directory, so it is the same everywhere.
work=/tmp/deadheat-fixture
mkdir "$out" "$work"
trap 'rm -rf "$work"' EXIT
cp -a "$installation" "$work/dist"
cp "$here/subject.c" "$here/generated.cpp" "$work"
cd "$work"

# The store keeps the environment. Exit status 1 means that something was found.
deadheat() {
    env -i PATH=/usr/bin:/bin HOME="$work" dist/bin/deadheat "$@" </dev/null || [ $? -eq 1 ]
}

# The runtime's panic messages name the home directory of whoever built it.
hide_home() {
    python3 - "$1" <<'PYTHON'
import os, sys
home = os.environb[b"HOME"] + b"/"
program = open(sys.argv[1], "rb").read()
open(sys.argv[1], "wb").write(program.replace(home, b"/" + b"_" * (len(home) - 2) + b"/"))
PYTHON
}

archive() {
    file=$1
    shift
    tar -c --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 --exclude=lock "$@" | zstd -q -19 -o "$out/$file"
}

deadheat cc -g -O1 -pthread -fdebug-compilation-dir=. -Wl,--gc-sections subject.c -o subject
# Replay does not need the runtime's internal symbols.
llvm-objcopy-22 --wildcard --strip-symbol='_ZN*' --strip-symbol='_R*' --strip-symbol='.L*' subject
hide_home subject

for bug in races deadlock atomicity free misuse; do
    deadheat hunt -j 1 --suspected --format json -o "$out/hunt-$bug.json" -- ./subject $bug
done
deadheat detect -j 1 --format json -o "$out/detect.json" -- ./subject races suspected
deadheat explore -j 1 --most-inputs 6 --fixed environment --suspected --format json -o "$out/explore.json" -- ./subject x
printf '%s\n' races deadlock >inputs.txt
deadheat select --inputs inputs.txt --all --format json -o "$out/selection.json" -- ./subject
printf '%s\n' './subject races' >programs.txt
deadheat table --plain 2 --store table --format json -o "$out/table.json" programs.txt
deadheat scan --no-cache --format json -o "$out/scan.json" subject
deadheat report --suspected --format json -o "$out/report.json"
zstd -q -19 .deadheat/store.sqlite -o "$out/store.sqlite.zst"
# The tests take the program from the bundle.
deadheat bundle F1 -o "$out/bundle.tar.gz"

cat >CTestTestfile.cmake <<CMAKE
add_test(Races $work/subject races)
add_test(Free $work/subject free)
add_test(Suppressed $work/subject deadlock)
add_test(Single $work/subject none)
add_test(Disabled $work/subject misuse)
set_tests_properties(Disabled PROPERTIES DISABLED TRUE)
CMAKE
echo deadlock:forward >suppressions.txt
suite() {
    deadheat test . -j 1 --budget 10m --suppressions suppressions.txt --format json "$@"
}
suite --store suite -o "$out/suite.json"
for shard in 1 2; do
    suite --shard $shard/2 --store shards/$shard -o /dev/null
done
deadheat merge --store merged --format json -o "$out/merge.json" shards
archive suite-stores.tar.zst suite shards

deadheat test --command './subject races; ./subject deadlock; ./subject none' -j 1 --budget 10m --store command \
    --format json -o "$out/command.json"
for bug in races free none; do
    deadheat launch --results launched --budget 10m ./subject $bug || true
done
deadheat merge --store launched-merged --format json -o "$out/launched.json" launched
deadheat c++ -std=c++17 -O1 -pthread -fdebug-compilation-dir=. -Wl,--gc-sections generated.cpp -o generated
llvm-objcopy-22 --strip-debug --remove-section=.dh.bc generated
hide_home generated
deadheat test ./generated -j 1 --budget 10m --store scenarios --format json -o "$out/generated.json"
archive harness-stores.tar.zst command launched scenarios generated
# Users commit copies of the crate and of the headers.
archive api.tar.zst -C "$installation" include -C "$installation/../crates" deadheat-api/Cargo.toml deadheat-api/src

chmod 644 "$out"/*.zst "$out"/*.gz
mkdir "$out/schema"
cp "$installation"/../docs/schema/*.json "$out/schema"

commands=$(deadheat --help | sed -nE 's/^  ([a-z+]+)  +[A-Z].*/\1/p' | grep .)
for command in $commands; do
    echo "$command"
    case $command in cc | c++ | rustc | cargo | build | help) continue ;; esac
    deadheat "$command" --help | sed -nE "s/^ +(-[a-z], )?(--[a-z-]+)( <[^>]+>)?( .*)?$/$command \1\2\3/p" |
        sed -E 's/^([a-z]+) (-[a-z]), (--[a-z-]+)(.*)/\1 \2\4\n\1 \3\4/'
done >"$out/options.txt"
