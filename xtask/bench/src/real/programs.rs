//! The programs: how each is built, checked and put to work. Commands are for `sh -e`, in the program's tree.
//!
//! Their environment: `CC` and `CXX` of the build at hand, `CASES` (the directory `cases/real`), and, for tasks,
//! `PROGRAM` (the program's file) and `INPUT` (the input file). A check that would take longer than three minutes
//! is a subset, named here.

use super::recipe::{Injected, Program, Task};

const CHECK_XZ: &str = "make check > check.log 2>&1; grep -E '^# (PASS|FAIL|ERROR)' check.log | tr '\\n' ' '; echo";

/// POSIX threads, pools and the command line; the fuzzers and `playTests.sh` take longer.
const CHECK_ZSTD: &str = "make -C tests datagen poolTests CFLAGS='-g -O2' > check.log 2>&1
./tests/poolTests > pool.log
cd tests; python3 cli-tests/run.py --zstd=../programs/zstd --datagen=./datagen > ../cli.log 2>&1; tail -n 1 ../cli.log";

/// Threads and processes on one database; the Tcl test suite takes hours.
const CHECK_SQLITE: &str = "$CC -g -O1 -w -I. test/threadtest4.c sqlite3.o -pthread -ldl -lm -o threadtest4
$CC -g -O1 -w -I. mptest/mptest.c sqlite3.o -pthread -ldl -lm -o mptester
rm -rf checks; mkdir checks; cd checks
../threadtest4 4 > threads.log; tail -n 1 threads.log
../mptester mptest.db ../mptest/multiwrite01.test > processes.log; grep Summary processes.log";

/// The options of its makefile, which compiles and links in one step and so keeps no objects.
const BUILD_PBZIP2: &str = "F='-g -O2 -pthread -D_POSIX_PTHREAD_SEMANTICS -D_LARGEFILE64_SOURCE \
  -D_FILE_OFFSET_BITS=64 -DUSE_STACKSIZE_CUSTOMIZATION'
make -f /dev/null CXX=\"$CXX\" CXXFLAGS=\"$F\" pbzip2.o BZ2StreamScanner.o ErrorContext.o
$CXX pbzip2.o BZ2StreamScanner.o ErrorContext.o -o pbzip2 -lbz2 -pthread";

const CHECK_PBZIP2: &str = "./pbzip2 -h 2>&1 | grep -q Example:
s=debian/tests/stuff
./pbzip2 -c -d $s/random10K.gz | cmp - $s/random10K
./pbzip2 -c -z $s/random10K | cmp - $s/random10K.gz
echo 'its 3 Debian tests'";

const CHECK_MEMCACHED: &str = "./memcached -u root -l 127.0.0.1 -p 21987 -U 0 -t 4 & server=$!
trap 'kill $server; wait $server || true' EXIT
sleep 2
cat > client.bash <<'END'
set -e
exec 3<>/dev/tcp/127.0.0.1/21987
for i in $(seq 200); do
  printf 'set key%s.%s 0 0 4\\r\\n%04d\\r\\nget key%s.%s\\r\\n' $1 $i $i $1 $i >&3
  read -r stored <&3; read -r head <&3; read -r value <&3; read -r end <&3
  test \"$stored,$value,$end\" = \"$(printf 'STORED\\r,%04d\\r,END\\r' $i)\"
done
END
for n in 1 2 3 4 5 6; do bash client.bash $n & clients=\"$clients $!\"; done
for client in $clients; do wait $client; done
echo '6 clients, 1200 set and get'";

/// Sets keys and gets them again: number of the client, number of keys.
const MEMCACHED_CLIENT: &str = "cat > client.bash <<'END'
set -e
exec 3<>/dev/tcp/127.0.0.1/21987
for i in $(seq $2); do
  printf 'set key%s.%s 0 0 4\\r\\n%04d\\r\\nget key%s.%s\\r\\n' $1 $i $i $1 $i >&3
  read -r stored <&3; read -r head <&3; read -r value <&3; read -r end <&3
  test \"$stored,$value,$end\" = \"$(printf 'STORED\\r,%04d\\r,END\\r' $i)\"
done
END";

/// What `mksquashfs` is told, so that it writes the same each time.
pub const SQUASHFS: &[&str] = &[
    "in",
    "out.sq",
    "-noappend",
    "-processors",
    "2",
    "-no-progress",
    "-quiet",
    "-all-root",
    "-all-time",
    "0",
    "-mkfs-time",
    "0",
];

const CHECK_SQUASHFS: &str = "rm -rf check; mkdir check; cd check
cp -r ../squashfs-tools in; rm -f in/*.o
../squashfs-tools/mksquashfs in out.sq -noappend -processors 2 -no-progress -quiet
../squashfs-tools/unsquashfs -d out -p 2 -n -q out.sq > unpack.log
diff -r in out
echo \"$(ls in | wc -l) files there and back\"";

/// A server of two names with three threads, and six clients at once.
macro_rules! unbound {
    () => {
        "cat > unbound.conf <<'END'
server:
  interface: 127.0.0.1
  port: 21953
  do-daemonize: no
  num-threads: 3
  username: \"\"
  chroot: \"\"
  directory: \"\"
  pidfile: \"\"
  use-syslog: no
  logfile: \"\"
  local-data: \"a.example. A 10.0.0.1\"
  local-data: \"b.example. A 10.0.0.2\"
  module-config: \"iterator\"
  ip-ratelimit: 1000
remote-control:
  control-enable: no
END
cat > client.sh <<'END'
ask() { test \"$(dig +short +time=5 +tries=1 @127.0.0.1 -p 21953 $3 $1.example)\" = 10.0.0.$2; }
for i in 1 2 3; do ask a 1 & asks=\"$asks $!\"; ask b 2 +tcp & asks=\"$asks $!\"; done
for one in $asks; do wait $one || exit 1; done
END
"
    };
}

const CHECK_UNBOUND: &str = concat!(
    unbound!(),
    "./unbound -d -c unbound.conf > server.log 2>&1 & server=$!
trap 'kill $server; wait $server || true' EXIT
sleep 2
sh client.sh
echo '6 clients'"
);

const CHECK_REDIS: &str = "cd src
./redis-server --port 21999 --io-threads 2 --io-threads-do-reads yes --save '' > server.log 2>&1 & server=$!
trap 'kill $server; wait $server || true' EXIT
for i in 1 2 3 4 5 6 7 8 9 10; do ./redis-cli -p 21999 ping > /dev/null 2>&1 && break; sleep 1; done
./redis-cli -p 21999 set counter 1 > /dev/null
test \"$(./redis-cli -p 21999 incr counter)\" = 2
./redis-benchmark -p 21999 -q -n 20000 -c 20 -P 8 -t set,get,incr,lpush > benchmark.log 2>&1
./redis-cli -p 21999 shutdown nosave
trap - EXIT; wait $server
echo '80000 requests, 2 I/O threads'";

const REDIS: &[&str] = &[
    "--port",
    "21999",
    "--io-threads",
    "4",
    "--io-threads-do-reads",
    "yes",
    "--save",
    "",
];

/// Two jobs in threads of one process, on one file.
const FIO: &[&str] = &[
    "--name=a",
    "--filename=shared",
    "--size=256k",
    "--bs=16k",
    "--rw=randrw",
    "--numjobs=2",
    "--thread",
    "--ioengine=sync",
    "--output=log",
];

const CHECK_FIO: &str = "rm -rf check; mkdir check; cd check
../fio --name=a --size=4m --bs=16k --rw=randrw --numjobs=2 --thread --ioengine=sync --verify=crc32c > log
grep -c 'err= 0' log
echo 'two jobs'";

const CHECK_LEVELDB: &str = "cd b; rm -rf check
./db_bench --threads=3 --num=2000 --benchmarks=fillrandom,readrandom,compact,readseq --db=check > bench.log 2>&1
grep -q readseq bench.log
echo 'four loads by three threads'";

/// Three threads on one database.
const LEVELDB: &[&str] = &[
    "--threads=3",
    "--num=20",
    "--benchmarks=fillrandom,readrandom",
    "--db=db",
];

/// The tests that use its threads; the whole suite asks for an account that is not root.
const CHECK_LIBUV: &str =
    "cd b; for t in threadpool_queue_work_simple threadpool_queue_work_einval threadpool_multiple_event_loops \
  threadpool_cancel_work threadpool_cancel_single thread_create thread_mutex thread_rwlock thread_local_storage \
  barrier_1 barrier_2 barrier_3 condvar_1 condvar_2 condvar_5 semaphore_2 semaphore_3 async; do
./uv_run_tests_a $t > $t.log 2>&1
done
echo '18 tests'";

/// The library as one translation unit, as its `unity.a` has it, which takes minutes instead of an hour; the thread pool
/// stands apart, so that a change to it is soon built.
const BUILD_ROCKSDB: &str = "F='-std=c++17 -gline-tables-only -w -I. -Iinclude -Ithird-party/gtest-1.8.1/fused-src \
  -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DOS_LINUX -DROCKSDB_USE_RTTI -DROCKSDB_SCHED_GETCPU_PRESENT'
test -e library.o || $CXX $F -c library.cc
test -e tests.o || $CXX $F -c tests.cc
$CXX $F -c util/threadpool_imp.cc
$CXX library.o tests.o threadpool_imp.o -pthread -o db_write_test";

const PREPARE_ROCKSDB: &str = "make unity.cc; grep -v threadpool_imp unity.cc > library.cc
printf '#include \"%s.cc\"\\n' db/db_write_test db/db_test_util test_util/testharness test_util/testutil \
  test_util/mock_time_env gtest/gtest-all > tests.cc";

/// Threads that write while the database stalls them and flushes.
const ROCKSDB: &[&str] = &["--gtest_filter=*WriteThreadHangOnWriteStall/0"];

const BUILD_ONETBB: &str = "F='-g -O1 -w -Iinclude -Itest -I. -mrtm -mwaitpkg -D__TBB_DYNAMIC_LOAD_ENABLED=0'
make -j2 -f /dev/null CXX=\"$CXX\" CXXFLAGS=\"$F -D__TBB_BUILD\" $(ls src/tbb/*.cpp | sed 's/cpp$/o/')
make -f /dev/null CXX=\"$CXX\" CXXFLAGS=\"$F\" test/conformance/conformance_task_group.o
$CXX src/tbb/*.o test/conformance/conformance_task_group.o -pthread -o conformance_task_group";

/// All programs.
pub const PROGRAMS: &[Program] = &[
    Program {
        name: "pbzip2",
        package: "pbzip2",
        needs: &["libbz2-dev", "patch", "dpkg-dev"],
        prepare: "",
        build: BUILD_PBZIP2,
        rebuild: BUILD_PBZIP2,
        file: "pbzip2",
        environment: &[],
        check: CHECK_PBZIP2,
        tasks: &[
            Task {
                name: "compress",
                setup: "cp \"$INPUT\" in.bin",
                arguments: &["-p4", "in.bin"],
                again: &["-k", "-f"],
                output: "in.bin.bz2",
                client: None,
            },
            Task {
                name: "decompress",
                setup: "cp \"$INPUT\" in.bin; \"$PROGRAM\" -p4 in.bin",
                arguments: &["-d", "-p4", "in.bin.bz2"],
                again: &["-k", "-f"],
                output: "in.bin",
                client: None,
            },
        ],
        known: &[],
        injected: Some(Injected {
            patch: "pbzip2-injected.patch",
            functions: &["outputBufferAdd"],
            task: Task {
                name: "injected",
                setup: "head -c 300000 \"$INPUT\" > in.bin",
                arguments: &["-p4", "-1", "-b1", "in.bin"],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "xz",
        package: "xz-utils",
        needs: &["patch", "dpkg-dev"],
        prepare: "",
        build: "./configure --disable-shared --disable-nls --disable-doc --disable-scripts CFLAGS='-g -O2'; make -j2",
        rebuild: "make -C src/liblzma; make -C src/xz",
        file: "src/xz/xz",
        environment: &[],
        check: CHECK_XZ,
        tasks: &[
            Task {
                name: "compress",
                setup: "cp \"$INPUT\" in.bin",
                arguments: &["-T2", "-1", "--block-size=1MiB", "in.bin"],
                again: &["-k", "-f"],
                output: "in.bin.xz",
                client: None,
            },
            Task {
                name: "decompress",
                setup: "cp \"$INPUT\" in.bin; \"$PROGRAM\" -T2 -1 --block-size=1MiB in.bin",
                arguments: &["-d", "-T2", "in.bin.xz"],
                again: &["-k", "-f"],
                output: "in.bin",
                client: None,
            },
        ],
        known: &[["stream_decode_mt", "worker_decoder"]],
        injected: Some(Injected {
            patch: "xz-injected.patch",
            functions: &["worker_start"],
            task: Task {
                name: "injected",
                setup: "head -c 300000 \"$INPUT\" > in.bin",
                arguments: &["-T2", "-1", "--block-size=64KiB", "in.bin"],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "zstd",
        package: "libzstd",
        needs: &["patch", "dpkg-dev", "python3"],
        prepare: "",
        build: "make -j2 -C programs zstd CFLAGS='-g -O2'",
        rebuild: "make -j2 -C programs zstd CFLAGS='-g -O2'",
        file: "programs/zstd",
        environment: &[],
        check: CHECK_ZSTD,
        tasks: &[
            Task {
                name: "compress",
                setup: "cp \"$INPUT\" in.bin",
                arguments: &["-q", "-T2", "-1", "-B1048576", "--rm", "in.bin"],
                again: &["-f", "-k"],
                output: "in.bin.zst",
                client: None,
            },
            Task {
                name: "decompress",
                setup: "cp \"$INPUT\" in.bin; \"$PROGRAM\" -q -T2 -1 -B1048576 --rm in.bin",
                arguments: &["-q", "-d", "-T2", "--rm", "in.bin.zst"],
                again: &["-f", "-k"],
                output: "in.bin",
                client: None,
            },
        ],
        known: &[],
        injected: Some(Injected {
            patch: "zstd-injected.patch",
            functions: &["ZSTDMT_compressionJob"],
            task: Task {
                name: "injected",
                setup: "head -c 2000000 \"$INPUT\" > in.bin",
                arguments: &["-q", "-T2", "-1", "-B524288", "--rm", "in.bin"],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "sqlite",
        package: "sqlite3",
        needs: &["tcl", "patch", "dpkg-dev"],
        prepare: "./configure --disable-tcl --disable-readline; make sqlite3.c",
        build: "$CC -g -O2 -w -DSQLITE_THREADSAFE=1 -c sqlite3.c -o sqlite3.o
$CC -g -O2 -I. \"$CASES/sqlite_client.c\" sqlite3.o -pthread -ldl -lm -o sqlite_client",
        rebuild: "$CC -g -O1 -w -DSQLITE_THREADSAFE=1 -c sqlite3.c -o sqlite3.o
$CC -g -O2 -I. \"$CASES/sqlite_client.c\" sqlite3.o -pthread -ldl -lm -o sqlite_client",
        file: "sqlite_client",
        environment: &[],
        check: CHECK_SQLITE,
        tasks: &[Task {
            name: "four threads",
            setup: "",
            arguments: &[],
            again: &[],
            output: "",
            client: None,
        }],
        known: &[
            ["walIndexTryHdr", "walIndexWriteHdr"],
            ["walTryBeginRead", "walIndexWriteHdr"],
        ],
        injected: Some(Injected {
            patch: "sqlite-injected.patch",
            functions: &["sqlite3StatusUp", "sqlite3StatusDown", "sqlite3StatusValue"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: &[],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "squashfs",
        package: "squashfs-tools",
        needs: &["zlib1g-dev", "patch", "dpkg-dev"],
        prepare: "",
        build: "make -C squashfs-tools mksquashfs unsquashfs CC=\"$CC\" EXTRA_CFLAGS='-g -fgnu89-inline'",
        rebuild: "make -C squashfs-tools mksquashfs CC=\"$CC\" EXTRA_CFLAGS='-g -fgnu89-inline'",
        file: "squashfs-tools/mksquashfs",
        environment: &[],
        check: CHECK_SQUASHFS,
        tasks: &[Task {
            name: "pack",
            setup: "mkdir in; split -b 200k \"$INPUT\" in/part",
            arguments: SQUASHFS,
            again: &[],
            output: "out.sq",
            client: None,
        }],
        known: &[],
        injected: Some(Injected {
            patch: "squashfs-injected.patch",
            functions: &["frag_orderer"],
            task: Task {
                name: "injected",
                setup: "mkdir in; head -c 300000 \"$INPUT\" | split -b 30k - in/part",
                arguments: SQUASHFS,
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "unbound",
        package: "unbound",
        needs: &[
            "libssl-dev",
            "libexpat1-dev",
            "bison",
            "flex",
            "bind9-dnsutils",
            "dpkg-dev",
        ],
        prepare: "",
        build: "./configure --with-pthreads --disable-shared CFLAGS='-g -O2' > configure.log; make -j2 unbound",
        rebuild: "make -j2 unbound",
        file: "unbound",
        environment: &[],
        check: CHECK_UNBOUND,
        tasks: &[Task {
            name: "serve",
            setup: unbound!(),
            arguments: &["-d", "-c", "unbound.conf"],
            again: &[],
            output: "",
            client: Some(("sh client.sh", "21953")),
        }],
        known: &[],
        injected: Some(Injected {
            patch: "unbound-injected.patch",
            functions: &["infra_ip_ratelimit_inc"],
            task: Task {
                name: "injected",
                setup: unbound!(),
                arguments: &["-d", "-c", "unbound.conf"],
                again: &[],
                output: "",
                client: Some(("sh client.sh", "21953")),
            },
        }),
    },
    Program {
        name: "memcached",
        package: "memcached",
        needs: &["libevent-dev", "dpkg-dev"],
        prepare: "",
        build: "./configure CFLAGS='-g -O2'; make -j2 memcached",
        rebuild: "make -j2 memcached",
        file: "memcached",
        environment: &[],
        check: CHECK_MEMCACHED,
        tasks: &[Task {
            name: "serve",
            setup: MEMCACHED_CLIENT,
            arguments: &["-u", "root", "-l", "127.0.0.1", "-p", "21987", "-U", "0", "-t", "4"],
            again: &[],
            output: "",
            client: Some((
                "bash client.bash 1 20 & a=$!; bash client.bash 2 20 & b=$!; wait $a && wait $b",
                "21987",
            )),
        }],
        known: &[
            ["crawler_expired_init", "clock_handler"],
            ["crawler_expired_doneclass", "clock_handler"],
            ["crawler_expired_doneclass", "lru_maintainer_crawler_check"],
            ["do_item_link", "clock_handler"],
            ["do_item_remove", "limited_get"],
            ["do_item_bump", "lru_pull_tail"],
            ["do_item_bump", "item_crawler_thread"],
        ],
        injected: Some(Injected {
            patch: "memcached-injected.patch",
            functions: &["conn_new"],
            task: Task {
                name: "injected",
                setup: MEMCACHED_CLIENT,
                arguments: &["-u", "root", "-l", "127.0.0.1", "-p", "21987", "-U", "0", "-t", "4"],
                again: &[],
                output: "",
                client: Some((
                    "bash client.bash 1 2 & a=$!; bash client.bash 2 2 & b=$!; wait $a && wait $b",
                    "21987",
                )),
            },
        }),
    },
    Program {
        name: "redis",
        package: "redis",
        needs: &["dpkg-dev"],
        prepare: "",
        build: "make -j2 MALLOC=libc OPTIMIZATION=-O1 USE_SYSTEMD=no",
        rebuild: "make -j2 MALLOC=libc OPTIMIZATION=-O1 USE_SYSTEMD=no",
        file: "src/redis-server",
        environment: &[],
        check: CHECK_REDIS,
        tasks: &[Task {
            name: "serve",
            setup: "ln -s \"$(dirname \"$PROGRAM\")/redis-benchmark\" benchmark",
            arguments: REDIS,
            again: &[],
            output: "",
            client: Some(("./benchmark -p 21999 -q -n 5000 -c 10 -P 50 -t set,get", "21999")),
        }],
        known: &[],
        injected: Some(Injected {
            patch: "redis-injected.patch",
            functions: &["readQueryFromClient"],
            task: Task {
                name: "injected",
                setup: "ln -s \"$(dirname \"$PROGRAM\")/redis-benchmark\" benchmark",
                arguments: REDIS,
                again: &[],
                output: "",
                client: Some(("./benchmark -p 21999 -q -n 20 -c 10 -t set", "21999")),
            },
        }),
    },
    Program {
        name: "fio",
        package: "fio",
        needs: &["zlib1g-dev", "patch", "dpkg-dev"],
        prepare: "",
        build: "./configure --cc=\"$CC\" --disable-native --disable-numa --disable-rados --disable-rbd --disable-http > configure.log; make -j2 fio",
        rebuild: "make -j2 fio",
        file: "fio",
        environment: &[],
        check: CHECK_FIO,
        tasks: &[Task {
            name: "two jobs",
            setup: "",
            arguments: FIO,
            again: &[],
            output: "",
            client: None,
        }],
        known: &[
            ["reap_threads", "td_set_runstate"],
            ["__fio_gettime", "rel_time_since"],
            ["atomic32_compare_and_swap", "clock_thread_fn"],
            ["helper_thread_exit", "helper_thread_main"],
        ],
        injected: Some(Injected {
            patch: "fio-injected.patch",
            functions: &["__lookup_file_hash"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: FIO,
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "leveldb",
        package: "leveldb",
        needs: &["cmake", "libsnappy-dev", "libgmock-dev", "patch", "dpkg-dev"],
        prepare: "",
        build: "cmake -S . -B b -DCMAKE_BUILD_TYPE=RelWithDebInfo -DLEVELDB_BUILD_TESTS=OFF -DCMAKE_C_COMPILER=\"$CC\" -DCMAKE_CXX_COMPILER=\"$CXX\"; make -C b -j2 db_bench",
        rebuild: "rm -rf b; cmake -S . -B b -DCMAKE_BUILD_TYPE=RelWithDebInfo -DLEVELDB_BUILD_TESTS=OFF -DCMAKE_C_COMPILER=\"$CC\" -DCMAKE_CXX_COMPILER=\"$CXX\"; make -C b -j2 db_bench",
        file: "b/db_bench",
        environment: &[],
        check: CHECK_LEVELDB,
        tasks: &[Task {
            name: "three threads",
            setup: "",
            arguments: LEVELDB,
            again: &[],
            output: "",
            client: None,
        }],
        known: &[],
        injected: Some(Injected {
            patch: "leveldb-injected.patch",
            functions: &["leveldb::MemTable::Unref"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: LEVELDB,
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "libuv",
        package: "libuv1",
        needs: &["cmake", "patch", "dpkg-dev"],
        prepare: "",
        build: "cmake -S . -B b -DCMAKE_BUILD_TYPE=RelWithDebInfo -DCMAKE_C_COMPILER=\"$CC\"; make -C b -j2 uv_run_tests_a",
        rebuild: "rm -rf b; cmake -S . -B b -DCMAKE_BUILD_TYPE=RelWithDebInfo -DCMAKE_C_COMPILER=\"$CC\"; make -C b -j2 uv_run_tests_a",
        file: "b/uv_run_tests_a",
        environment: &[("UV_RUN_AS_ROOT", "1")],
        check: CHECK_LIBUV,
        tasks: &[Task {
            name: "thread pool",
            setup: "",
            arguments: &["threadpool_multiple_event_loops"],
            again: &[],
            output: "",
            client: None,
        }],
        known: &[
            ["uv_async_send", "cmpxchgi"],
            ["uv_async_send", "uv__async_spin"],
            ["uv__hrtime", "uv__hrtime"],
        ],
        injected: Some(Injected {
            patch: "libuv-injected.patch",
            functions: &["worker"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: &["threadpool_multiple_event_loops"],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "rocksdb",
        package: "rocksdb",
        needs: &["patch", "dpkg-dev"],
        prepare: PREPARE_ROCKSDB,
        build: BUILD_ROCKSDB,
        rebuild: BUILD_ROCKSDB,
        file: "db_write_test",
        environment: &[("TEST_TMPDIR", "db")],
        check: "./db_write_test > check.log; tail -n 1 check.log",
        tasks: &[Task {
            name: "write stall",
            setup: "",
            arguments: ROCKSDB,
            again: &[],
            output: "",
            client: None,
        }],
        known: &[],
        injected: Some(Injected {
            patch: "rocksdb-injected.patch",
            functions: &["rocksdb::ThreadPoolImpl::Impl::BGThread"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: ROCKSDB,
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
    Program {
        name: "onetbb",
        package: "onetbb",
        needs: &["patch", "dpkg-dev"],
        prepare: "",
        build: BUILD_ONETBB,
        rebuild: BUILD_ONETBB,
        file: "conformance_task_group",
        environment: &[],
        check: "./conformance_task_group > check.log; grep 'test cases' check.log",
        tasks: &[Task {
            name: "task groups",
            setup: "",
            arguments: &[],
            again: &[],
            output: "",
            client: None,
        }],
        known: &[],
        injected: Some(Injected {
            patch: "onetbb-injected.patch",
            functions: &["tbb::detail::r1::small_object_pool_impl::deallocate_impl"],
            task: Task {
                name: "injected",
                setup: "",
                arguments: &[],
                again: &[],
                output: "",
                client: None,
            },
        }),
    },
];
