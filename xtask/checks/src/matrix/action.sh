#!/bin/bash
# The row `action` of the matrix. It runs the GitHub Action's steps as GitHub's runner would: in a root whose apt has clang 19 but
# not 22, as a user without namespaces, and in projects with over 5,000 files. Each has a bug that only a failing test shows.
# Its arguments are the repository and the Debian package.
set -euo pipefail
repository=$1
export INPUT_PACKAGE=$2 PATH=${RUSTC%/*}:/usr/bin:/usr/sbin HOME=/tmp/home RUNNER_TEMP=/tmp/runner
export GITHUB_OUTPUT=$RUNNER_TEMP/outputs GITHUB_STEP_SUMMARY=$RUNNER_TEMP/summary
unset DEADHEAT_CACHE DEADHEAT_CLANG CARGO CARGO_HOME
mkdir -p "$HOME" "$RUNNER_TEMP" /tmp/projects/{c,cxx,rust/src}
"$repository/packaging/action.sh" install
test ! -e /usr/bin/clang-22
cc "$repository/crates/deadheat/tests/containers/restricted.c" -o /tmp/restricted

cd /tmp/projects
cat >c/test.c <<'END'
#include <pthread.h>
static _Atomic int sum;
static void *add(void *unused) { sum = sum + 1; return unused; }
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, add, 0);
    add(0);
    pthread_join(thread, 0);
    return sum != 2;
}
END
printf 'check: test\n\t./test\ntest: test.c\n\t$(CC) -pthread test.c -o test\n' >c/Makefile
cat >cxx/test.cpp <<'END'
#include <mutex>
#include <thread>
int main() {
    std::mutex lock;
    int seats = 1;
    auto is_free = [&] { std::lock_guard held(lock); return seats > 0; };
    auto book = [&] { if (is_free()) { std::lock_guard held(lock); seats--; } };
    std::thread other(book);
    book();
    other.join();
    return seats < 0;
}
END
cat >cxx/CMakeLists.txt <<'END'
cmake_minimum_required(VERSION 3.20)
project(seats CXX)
enable_testing()
add_executable(seats test.cpp)
add_test(NAME seats COMMAND seats WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
END
printf '[package]\nname = "relaxed"\nedition = "2021"\n' >rust/Cargo.toml
cat >rust/src/lib.rs <<'END'
#[test]
fn publishes() {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    let (data, ready) = (AtomicBool::new(false), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| (data.store(true, Relaxed), ready.store(true, Relaxed)));
        assert!(!ready.load(Relaxed) || data.load(Relaxed));
    });
}
END
touch {c,cxx,rust}/data{1..6000}
chown -R nobody:nogroup . "$HOME" "$RUNNER_TEMP"
# The user must reach the toolchain and the repository, which may be mounted below this root's /root.
chmod a+x /root

for project in c cxx rust; do
    status=0
    (cd $project && /tmp/restricted "$repository/packaging/action.sh" test) >$project.log 2>&1 || status=$?
    if [ $status != 1 ] || ! grep '^::error title=F1 bug%3A' $project.log || grep -q ThreadSanitizer $project.log; then
        cat $project.log
        echo "the action did not prove the bug in $project with the full tool; its status was $status" >&2
        exit 1
    fi
done
