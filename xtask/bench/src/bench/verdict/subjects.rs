//! The real programs of the benchmark and their workloads. Changing a workload invalidates the recorded figures.

use crate::real::programs::{PROGRAMS, SQUASHFS};
use crate::real::recipe::{Program, Task};

/// Where the sources of a benchmarked program come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ProgramSourceOrigin {
    /// The Debian source package `Program::package`.
    Debian,
    /// The unit tests of the crate in the directory `Program::package` of this repository.
    Crate,
}

/// A real program with one workload: one row of the benchmark's table.
pub struct BenchmarkedProgram {
    pub name: String,
    pub program: &'static Program,
    pub origin: ProgramSourceOrigin,
    pub task: &'static Task,
    /// If not empty, the hunt must prove a race with an access in one of these functions.
    pub race_in: &'static [&'static str],
}

const fn new_workload(name: &'static str, setup: &'static str, arguments: &'static [&'static str]) -> Task {
    Task {
        name,
        setup,
        arguments,
        again: &[],
        output: "",
        client: None,
    }
}

const ZSTD_WORKLOAD: Task = new_workload("zstd", "cp \"$INPUT\" in.bin", &["-q", "-T2", "-1", "in.bin"]);

const XZ_COMPRESS_WORKLOAD: Task = new_workload(
    "xz-compress",
    "head -c 1000000 \"$INPUT\" > in.bin",
    &["-T2", "-1", "--block-size=256KiB", "in.bin"],
);

const XZ_DECOMPRESS_WORKLOAD: Task = new_workload(
    "xz-decompress",
    "head -c 1000000 \"$INPUT\" > in.bin; \"$PROGRAM\" -T2 -1 --block-size=256KiB in.bin",
    &["-d", "-T2", "in.bin.xz"],
);

const PBZIP2_WORKLOAD: Task = new_workload(
    "pbzip2",
    "head -c 2000000 \"$INPUT\" > in.bin",
    &["-p3", "-b5", "in.bin"],
);

const LEVELDB_WORKLOAD: Task = new_workload(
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
const MKSQUASHFS_WORKLOAD: Task = new_workload(
    "mksquashfs",
    "mkdir in; head -c 2000000 \"$INPUT\" | split -b 200k - in/part",
    SQUASHFS,
);

const TOKIO_WORKLOAD: Task = new_workload("tokio", "", &["--exact", "empty", "--test-threads=1"]);

const CWEBP_WORKLOAD: Task = new_workload(
    "cwebp",
    "{ printf 'P6\\n512 384\\n255\\n'; head -c 589824 \"$INPUT\"; } > in.ppm",
    &["-quiet", "-mt", "in.ppm", "-o", "out.webp"],
);

/// The workload of x264: twenty frames of a texture that moves by one pixel in each direction.
const X264_WORKLOAD: Task = new_workload(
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

const fn new_build_recipe(
    name: &'static str,
    package: &'static str,
    build: &'static str,
    file: &'static str,
) -> Program {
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

const TOKIO_TEST_BUILD_RECIPE: Program = Program {
    environment: &[("RUST_BACKTRACE", "0")],
    ..new_build_recipe("tokio", "benches/verdict/tokio", "", "tokio-test")
};

const LIBWEBP_BUILD_RECIPE: Program = new_build_recipe(
    "cwebp",
    "libwebp",
    "make -f makefile.unix examples/cwebp CC=\"$CC\" CFLAGS='-g -O1 -DWEBP_USE_THREAD' EXTRA_FLAGS=-pthread \
     CWEBP_LIBS='-lm -pthread'",
    "examples/cwebp",
);

const X264_BUILD_RECIPE: Program = new_build_recipe(
    "x264",
    "x264",
    "./configure --disable-asm --disable-opencl --disable-avs --disable-swscale --disable-lavf --disable-ffms \
     --disable-gpac --disable-lsmash --disable-interlaced --bit-depth=8 --chroma-format=420 --extra-cflags='-g -O1'
make x264",
    "x264",
);

fn build_recipe_by_name(name: &str) -> &'static Program {
    let found = PROGRAMS.iter().find(|program| program.name == name);
    found.expect("the benchmark names only programs that have a recipe")
}

fn debian_program_benchmark(program: &'static Program, task: &'static Task) -> BenchmarkedProgram {
    BenchmarkedProgram {
        name: task.name.to_owned(),
        program,
        origin: ProgramSourceOrigin::Debian,
        task,
        race_in: &[],
    }
}

/// The real programs of the benchmark. For each, `deadheat hunt` with default options must complete its search within a limit of CPU time.
pub fn all_benchmarked_programs() -> Vec<BenchmarkedProgram> {
    vec![
        debian_program_benchmark(build_recipe_by_name("zstd"), &ZSTD_WORKLOAD),
        debian_program_benchmark(build_recipe_by_name("xz"), &XZ_COMPRESS_WORKLOAD),
        BenchmarkedProgram {
            race_in: &["worker_decoder"],
            ..debian_program_benchmark(build_recipe_by_name("xz"), &XZ_DECOMPRESS_WORKLOAD)
        },
        debian_program_benchmark(build_recipe_by_name("pbzip2"), &PBZIP2_WORKLOAD),
        debian_program_benchmark(build_recipe_by_name("leveldb"), &LEVELDB_WORKLOAD),
        debian_program_benchmark(build_recipe_by_name("squashfs"), &MKSQUASHFS_WORKLOAD),
        BenchmarkedProgram {
            origin: ProgramSourceOrigin::Crate,
            ..debian_program_benchmark(&TOKIO_TEST_BUILD_RECIPE, &TOKIO_WORKLOAD)
        },
        debian_program_benchmark(&LIBWEBP_BUILD_RECIPE, &CWEBP_WORKLOAD),
        debian_program_benchmark(&X264_BUILD_RECIPE, &X264_WORKLOAD),
    ]
}
