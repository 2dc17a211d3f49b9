//! The real programs of the benchmark and their workloads. Changing a workload invalidates the recorded figures.

use crate::real::programs::{PROGRAMS, SQUASHFS};
use crate::real::recipe::{Program, Task};

/// Where the sources of a benchmarked program come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The Debian source package `Program::package`.
    Debian,
    /// The unit tests of the crate in the directory `Program::package` of this repository.
    Crate,
}

/// A real program with one workload: one row of the benchmark's table.
pub struct Subject {
    pub name: String,
    pub program: &'static Program,
    pub origin: Origin,
    pub task: &'static Task,
    /// If not empty, the hunt must prove a race with an access in one of these functions.
    pub race_in: &'static [&'static str],
}

const fn task(name: &'static str, setup: &'static str, arguments: &'static [&'static str]) -> Task {
    Task {
        name,
        setup,
        arguments,
        again: &[],
        output: "",
        client: None,
    }
}

const ZSTD: Task = task("zstd", "cp \"$INPUT\" in.bin", &["-q", "-T2", "-1", "in.bin"]);

const XZ_COMPRESS: Task = task(
    "xz-compress",
    "head -c 1000000 \"$INPUT\" > in.bin",
    &["-T2", "-1", "--block-size=256KiB", "in.bin"],
);

const XZ_DECOMPRESS: Task = task(
    "xz-decompress",
    "head -c 1000000 \"$INPUT\" > in.bin; \"$PROGRAM\" -T2 -1 --block-size=256KiB in.bin",
    &["-d", "-T2", "in.bin.xz"],
);

const PBZIP2: Task = task(
    "pbzip2",
    "head -c 2000000 \"$INPUT\" > in.bin",
    &["-p3", "-b5", "in.bin"],
);

const LEVELDB: Task = task(
    "leveldb",
    "",
    &[
        "--threads=3",
        "--num=1000",
        "--benchmarks=fillrandom,readrandom",
        "--db=db",
    ],
);

/// The workload of mksquashfs. Each input file fills one block and leaves a fragment.
const MKSQUASHFS: Task = task(
    "mksquashfs",
    "mkdir in; head -c 2000000 \"$INPUT\" | split -b 200k - in/part",
    SQUASHFS,
);

const TOKIO: Task = task("tokio", "", &["--exact", "empty", "--test-threads=1"]);

const CWEBP: Task = task(
    "cwebp",
    "{ printf 'P6\\n512 384\\n255\\n'; head -c 589824 \"$INPUT\"; } > in.ppm",
    &["-quiet", "-mt", "in.ppm", "-o", "out.webp"],
);

/// The workload of x264: twenty frames of a texture that moves by one pixel in each direction.
const X264: Task = task(
    "x264",
    "for i in $(seq 20); do tail -c +$((i * 177)) \"$INPUT\" | head -c 38016; done > in.yuv",
    &[
        "--quiet",
        "--no-progress",
        "--threads=2",
        "--preset=veryfast",
        "--input-res=176x144",
        "--output=out.264",
        "in.yuv",
    ],
);

const fn program(name: &'static str, package: &'static str, build: &'static str, file: &'static str) -> Program {
    Program {
        name,
        package,
        needs: &["dpkg-dev"],
        prepare: "",
        build,
        rebuild: build,
        file,
        environment: &[],
        check: "",
        tasks: &[],
        known: &[],
        injected: None,
    }
}

const TOKIO_TEST: Program = Program {
    environment: &[("RUST_BACKTRACE", "0")],
    ..program("tokio", "benches/verdict/tokio", "", "tokio-test")
};

const LIBWEBP: Program = program(
    "cwebp",
    "libwebp",
    "make -f makefile.unix examples/cwebp CC=\"$CC\" CFLAGS='-g -O1 -DWEBP_USE_THREAD' EXTRA_FLAGS=-pthread \
     CWEBP_LIBS='-lm -pthread'",
    "examples/cwebp",
);

const X264_ENCODER: Program = program(
    "x264",
    "x264",
    "./configure --disable-asm --disable-opencl --disable-avs --disable-swscale --disable-lavf --disable-ffms \
     --disable-gpac --disable-lsmash --disable-interlaced --bit-depth=8 --chroma-format=420 --extra-cflags='-g -O1'
make x264",
    "x264",
);

fn recipe(name: &str) -> &'static Program {
    let found = PROGRAMS.iter().find(|program| program.name == name);
    found.expect("the benchmark names only programs that have a recipe")
}

fn subject(program: &'static Program, task: &'static Task) -> Subject {
    Subject {
        name: task.name.to_owned(),
        program,
        origin: Origin::Debian,
        task,
        race_in: &[],
    }
}

/// The real programs of the benchmark. The default hunt of each must be complete within its limit of CPU time.
pub fn unmodified() -> Vec<Subject> {
    vec![
        subject(recipe("zstd"), &ZSTD),
        subject(recipe("xz"), &XZ_COMPRESS),
        Subject {
            race_in: &["worker_decoder"],
            ..subject(recipe("xz"), &XZ_DECOMPRESS)
        },
        subject(recipe("pbzip2"), &PBZIP2),
        subject(recipe("leveldb"), &LEVELDB),
        subject(recipe("squashfs"), &MKSQUASHFS),
        Subject {
            origin: Origin::Crate,
            ..subject(&TOKIO_TEST, &TOKIO)
        },
        subject(&LIBWEBP, &CWEBP),
        subject(&X264_ENCODER, &X264),
    ]
}
