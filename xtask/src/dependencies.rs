//! `cargo xtask deps`: the compiler and tools that deadheat is built with and works with.
//!
//! Debian's package names; as root on a Debian system they are installed, else the command is printed.

use std::path::Path;
use std::process::Command;

use crate::{Outcome, process};

/// Where Debian's packages put LLVM 22.
pub const LLVM: &str = "/usr/lib/llvm-22";

/// A Debian package, a file that shows that it is there, and what it is for.
#[derive(Clone, Copy)]
struct Package {
    name: &'static str,
    shows: &'static str,
    purpose: &'static str,
}

const PACKAGES: &[Package] = &[
    Package {
        name: "clang-22",
        shows: "/usr/bin/clang-22",
        purpose: "the compiler that the drivers call",
    },
    Package {
        name: "llvm-22-dev",
        shows: "/usr/lib/llvm-22/include/llvm/IR/Module.h",
        purpose: "headers for the pass plugin",
    },
    Package {
        name: "llvm-22",
        shows: "/usr/bin/llvm-objcopy-22",
        purpose: "objcopy and nm for the runtime object",
    },
    Package {
        name: "lld-22",
        shows: "/usr/bin/ld.lld-22",
        purpose: "links the runtime into one object",
    },
    Package {
        name: "libclang-rt-22-dev",
        shows: "/usr/lib/llvm-22/lib/clang/22/lib/linux/libclang_rt.builtins-x86_64.a",
        purpose: "compiler runtime, and TSan to compare with in the benchmarks",
    },
    Package {
        name: "libomp-22-dev",
        shows: "/usr/lib/llvm-22/lib/libomp.so",
        purpose: "OpenMP programs",
    },
    Package {
        name: "g++",
        shows: "/usr/bin/g++",
        purpose: "C++ standard library, and the C++ part of the pass",
    },
    Package {
        name: "libc6-dev",
        shows: "/usr/include/pthread.h",
        purpose: "C library headers",
    },
    Package {
        name: "make",
        shows: "/usr/bin/make",
        purpose: "the demo and the tests",
    },
    Package {
        name: "gdb",
        shows: "/usr/bin/gdb",
        purpose: "`deadheat replay --gdb`",
    },
];

/// Where Debian's package puts mypy.
pub const MYPY: &str = "/usr/bin/mypy";

/// What `cargo xtask lint` needs.
const LINT_PACKAGES: &[Package] = &[
    Package {
        name: "mypy",
        shows: MYPY,
        purpose: "checks the Python that runs in gdb",
    },
    Package {
        name: "libc++-22-dev",
        shows: "/usr/lib/llvm-22/lib/libc++.so",
        purpose: "the cases and tests with libc++",
    },
    Package {
        name: "python3-typeshed",
        shows: "/usr/lib/python3/dist-packages/gdb-stubs",
        purpose: "the types of gdb's Python API, for mypy",
    },
];

/// What only `make test-full` needs.
const FULL_PACKAGES: &[Package] = &[
    Package {
        name: "chromium",
        shows: "/usr/bin/chromium",
        purpose: "the browser test of the HTML report",
    },
    Package {
        name: "qtbase5-dev",
        shows: "/usr/include/x86_64-linux-gnu/qt5/QtTest",
        purpose: "the test of Qt's locks and test framework",
    },
];

/// What some cases need, each with a part of their names.
const CASE_PACKAGES: &[(&str, Package)] = &[
    (
        "/cli11.",
        Package {
            name: "libcli11-dev",
            shows: "/usr/include/CLI/CLI.hpp",
            purpose: "an explored case with CLI11",
        },
    ),
];

/// What only `make test` needs.
const TEST_PACKAGES: &[Package] = &[
    Package {
        name: "clang-19",
        shows: "/usr/bin/clang-19",
        purpose: "cases with the oldest supported LLVM",
    },
    Package {
        name: "llvm-19-dev",
        shows: "/usr/lib/llvm-19/include/llvm/IR/Module.h",
        purpose: "cases with the oldest supported LLVM",
    },
    Package {
        name: "libjemalloc2",
        shows: "/usr/lib/x86_64-linux-gnu/libjemalloc.so.2",
        purpose: "the tests with other allocators",
    },
    Package {
        name: "libmimalloc2.0",
        shows: "/usr/lib/x86_64-linux-gnu/libmimalloc.so.2",
        purpose: "the tests with other allocators",
    },
    Package {
        name: "libtcmalloc-minimal4",
        shows: "/usr/lib/x86_64-linux-gnu/libtcmalloc_minimal.so.4",
        purpose: "the tests with other allocators",
    },
    Package {
        name: "python3-jsonschema",
        shows: "/usr/lib/python3/dist-packages/jsonschema",
        purpose: "the tests of the JSON and SARIF formats",
    },
    Package {
        name: "python3-rfc3987",
        shows: "/usr/lib/python3/dist-packages/rfc3987.py",
        purpose: "the tests of the JSON and SARIF formats",
    },
    Package {
        name: "python3-dev",
        shows: "/usr/bin/python3-config",
        purpose: "the tests of Python extensions",
    },
    Package {
        name: "python3-pytest-xdist",
        shows: "/usr/lib/python3/dist-packages/xdist",
        purpose: "the test of pytest's settings",
    },
    Package {
        name: "python3-pytest-cov",
        shows: "/usr/lib/python3/dist-packages/pytest_cov",
        purpose: "the test of pytest's settings",
    },
    Package {
        name: "python3-pytest",
        shows: "/usr/lib/python3/dist-packages/pytest",
        purpose: "the tests of Python extensions",
    },
    Package {
        name: "python3-venv",
        shows: "/usr/lib/python3.11/ensurepip",
        purpose: "the tests of Python extensions",
    },
    Package {
        name: "python3-wheel",
        shows: "/usr/lib/python3/dist-packages/wheel",
        purpose: "the tests of Python extensions",
    },
    Package {
        name: "cmake",
        shows: "/usr/bin/ctest",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "meson",
        shows: "/usr/bin/meson",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "ninja-build",
        shows: "/usr/bin/ninja",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "libgtest-dev",
        shows: "/usr/include/gtest/gtest.h",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "libboost-test-dev",
        shows: "/usr/lib/x86_64-linux-gnu/libboost_unit_test_framework.a",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "libglib2.0-dev",
        shows: "/usr/include/glib-2.0/glib.h",
        purpose: "the test of GLib's locks and test framework",
    },
    Package {
        name: "doctest-dev",
        shows: "/usr/include/doctest/doctest.h",
        purpose: "the tests of `deadheat test`",
    },
    Package {
        name: "catch2",
        shows: "/usr/include/catch2/catch.hpp",
        purpose: "the tests of `deadheat test`",
    },
];

/// What only `cargo xtask cluster` needs.
const CLUSTER_PACKAGES: &[Package] = &[
    Package {
        name: "slurmctld",
        shows: "/usr/sbin/slurmctld",
        purpose: "Slurm's controller",
    },
    Package {
        name: "slurmd",
        shows: "/usr/sbin/slurmd",
        purpose: "Slurm's nodes",
    },
    Package {
        name: "slurm-client",
        shows: "/usr/bin/sbatch",
        purpose: "Slurm's commands",
    },
    Package {
        name: "munge",
        shows: "/usr/sbin/munged",
        purpose: "Slurm's authentication",
    },
];

/// Says what is missing and installs it where it may.
pub fn run(arguments: &[String]) -> Outcome {
    match arguments {
        [] => provide(&[PACKAGES], false),
        [option] if option == "--check" => provide(&[PACKAGES], true),
        [option] if option == "--tests" => provide(&[PACKAGES, LINT_PACKAGES, TEST_PACKAGES], false),
        [option] if option == "--full" => provide(&[FULL_PACKAGES], false),
        _ => Err("usage: cargo xtask deps [--check|--tests|--full]".into()),
    }
}

/// Installs what lint needs, if it is missing.
pub fn for_lint() -> Outcome {
    provide(&[LINT_PACKAGES], false)
}

/// Whether a case needs a package that `make test` does not install.
pub fn needs_more(case: &str) -> bool {
    CASE_PACKAGES.iter().any(|(part, _)| case.contains(part))
}

/// Installs what the cases with these names need, if it is missing.
pub fn for_cases(cases: &[&str]) -> Outcome {
    let needed = CASE_PACKAGES.iter().filter(|(part, _)| cases.iter().any(|case| case.contains(part)));
    let needed: Vec<Package> = needed.map(|(_, package)| *package).collect();
    provide(&[PACKAGES, &needed], false)
}

/// Installs Slurm, if it is missing.
pub fn for_cluster() -> Outcome {
    provide(&[CLUSTER_PACKAGES], false)
}

fn provide(lists: &[&[Package]], only_check: bool) -> Outcome {
    let all = lists.iter().copied().flatten();
    let missing: Vec<&Package> = all.clone().filter(|p| !Path::new(p.shows).exists()).collect();
    if missing.is_empty() {
        eprintln!("deps: all {} packages are there", all.count());
        return Ok(());
    }
    for package in &missing {
        eprintln!("deps: missing {}: {}", package.name, package.purpose);
    }
    let names: Vec<&str> = missing.iter().map(|package| package.name).collect();
    let by_hand = format!("apt-get install {}", names.join(" "));
    if only_check {
        return Err(format!("as root: {by_hand}").into());
    }
    if !Path::new("/usr/bin/apt-get").exists() {
        return Err(format!(
            "this is no Debian system; install its equivalents of {}",
            names.join(", ")
        )
        .into());
    }
    if process::output(Command::new("id").arg("-u"))?.trim() != "0" {
        return Err(format!("not root: run as root: {by_hand}").into());
    }
    install(&names)
}

fn install(names: &[&str]) -> Outcome {
    // A fresh container has no lists; old ones name packages that are gone.
    process::run(Command::new("apt-get").args(["-qq", "update"]))?;
    let unknown: Vec<&str> = names.iter().copied().filter(|name| !is_offered(name)).collect();
    if !unknown.is_empty() {
        return Err(format!(
            "this release ({}) does not offer {}: add the repository of https://apt.llvm.org for LLVM 22 and run again",
            release(),
            unknown.join(", ")
        )
        .into());
    }
    let mut install = Command::new("apt-get");
    install
        .args(["-q", "-y", "--no-install-recommends", "install"])
        .args(names);
    if process::is_quiet() {
        eprintln!("installing {} packages", names.len());
        install.stdout(std::process::Stdio::null());
    }
    process::run(install.env("DEBIAN_FRONTEND", "noninteractive"))?;
    Ok(())
}

/// Whether apt knows a version of this package that can be installed.
fn is_offered(name: &str) -> bool {
    let policy = process::output(Command::new("apt-cache").args(["policy", name])).unwrap_or_default();
    policy.lines().any(|line| {
        line.trim()
            .strip_prefix("Candidate:")
            .is_some_and(|version| version.trim() != "(none)")
    })
}

/// The system's name for itself.
fn release() -> String {
    let text = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.unwrap_or("unknown").trim_matches('"').to_owned()
}
