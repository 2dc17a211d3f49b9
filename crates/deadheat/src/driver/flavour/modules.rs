//! Compiles the modules of a symbolic build, the copy of a program that is instrumented for concolic execution.
//!
//! Large modules are cached by their contents, in the user's cache. So Rust's standard library, the C++ library, dependencies and
//! files that were not edited are compiled once for all programs and versions of a program.

use super::cxx_library::{self, CxxLibrary};
use super::{FlavourError, run};
use crate::driver::cache;
use deadheat_campaign::hash::Fnv;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

/// The minimum size, in bytes of compressed bitcode, of a module whose object file is cached.
const MIN_CACHED_MODULE_BYTES: usize = 24 << 10;
/// The size of the cache, in bytes, beyond which the least recently used objects are removed, except those used within `MIN_AGE_FOR_EVICTION`.
const MAX_CACHE_BYTES: u64 = 1 << 30;
const MIN_AGE_FOR_EVICTION: Duration = Duration::from_secs(24 * 3600);

const SYMBOLIC_COMPILE_FLAGS: [&str; 13] = [
    "-mllvm",
    "-deadheat-symbolic",
    "-mllvm",
    "-enable-shrink-wrap=false",
    "-O1",
    "-fvectorize",
    "-fPIC",
    "-fno-omit-frame-pointer",
    "-mno-omit-leaf-frame-pointer",
    "-ffunction-sections",
    "-fdata-sections",
    "-Wno-everything",
    "-c",
];

/// A progress report on compiling the modules of a symbolic build.
#[derive(Clone, Debug)]
pub enum Building {
    /// Compilation is about to start. The fields say how many modules will be compiled, and how many of them will be cached.
    Begins {
        /// The number of modules to compile: all that are not in the cache.
        modules: usize,
        /// The number of modules to compile whose object files will be added to the cache.
        cached: usize,
    },
    /// One more module has been compiled.
    Compiled {
        /// The number of modules that have been compiled so far.
        done: usize,
        /// The total number of modules to compile: all that were not in the cache.
        modules: usize,
    },
    /// The C++ library's templates did not compile, so its precompiled code is used.
    NoCxxLibrary(String),
}

/// The source from which one object file of a symbolic build is compiled.
pub(super) enum Module<'a> {
    /// Bitcode, compressed as a zstd frame.
    Bitcode(&'a [u8]),
    /// Bitcode that a Rust toolchain ships.
    Shipped(Vec<u8>),
    CxxLibrary(CxxLibrary),
}

/// A compiler command that takes clang's options, and the path of deadheat's pass plugin for that compiler's version of LLVM.
#[derive(Clone)]
pub(super) struct Backend {
    pub command: Vec<OsString>,
    pub pass: PathBuf,
}

pub(super) struct Compiler<'a> {
    /// The clang that compiles C++.
    for_source: &'a Backend,
    for_bitcode: &'a Backend,
    logs_memory_accesses: bool,
    /// Whether to skip optimisation, which takes most of the time. An object is usable either way, so the cache key ignores this.
    pub is_quick: bool,
    work_directory: &'a Path,
    /// The cache directory, and a hash of the flags, compilers and plugins that all object files depend on. `None` if there is no usable
    /// cache.
    cache: Option<(PathBuf, u64)>,
}

fn file_error_mapper(path: &Path) -> impl FnOnce(std::io::Error) -> FlavourError {
    move |error| FlavourError::File(path.to_owned(), error)
}

impl<'a> Compiler<'a> {
    pub(super) fn new(
        for_source: &'a Backend,
        for_bitcode: &'a Backend,
        touches: bool,
        work: &'a Path,
    ) -> Compiler<'a> {
        let usable = || {
            let directory = cache::directory()?.join("symbolic");
            fs::create_dir_all(&directory)?;
            tempfile::tempfile_in(&directory)?;
            let mut hash = Fnv::default();
            hash.bytes(&[touches.into()]).text(&SYMBOLIC_COMPILE_FLAGS.concat());
            for backend in [for_source, for_bitcode] {
                super::stamp(&backend.pass, &mut hash)?;
                for file in backend.command.iter().map(Path::new).filter(|word| word.is_file()) {
                    super::stamp(file, &mut hash)?;
                }
            }
            std::io::Result::Ok((directory, hash.number()))
        };
        Compiler {
            for_source,
            for_bitcode,
            logs_memory_accesses: touches,
            is_quick: false,
            work_directory: work,
            cache: usable().ok(),
        }
    }

    /// Compiles the modules that are not cached, with `jobs` compilers at a time. Returns the object files of all modules, in order.
    pub(super) fn compile_all(
        &self,
        modules: &[Module],
        jobs: usize,
        report: impl Fn(Building) + Sync,
    ) -> Result<Vec<PathBuf>, FlavourError> {
        let place = |(n, module)| {
            self.cached_object_path(module)
                .unwrap_or_else(|| self.work_directory.join(format!("{n}.o")))
        };
        let mut objects: Vec<PathBuf> = modules.iter().enumerate().map(place).collect();
        let is_there = |object: &Path| File::open(object).inspect(|file| drop(file.set_modified(SystemTime::now())));
        let missing: Vec<usize> = (0..modules.len()).filter(|n| is_there(&objects[*n]).is_err()).collect();
        let cached = missing
            .iter()
            .filter(|n| !objects[**n].starts_with(self.work_directory))
            .count();
        let count = missing.len();
        report(Building::Begins { modules: count, cached });
        let (next, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let work = || {
            while let Some(&n) = missing.get(next.fetch_add(1, Relaxed)) {
                match (self.compile_module(&modules[n], &objects[n], n), &modules[n]) {
                    (Ok(()), _) => {}
                    (Err(error), Module::CxxLibrary(_)) => report(Building::NoCxxLibrary(error.to_string())),
                    (Err(error), _) => {
                        next.store(count, Relaxed);
                        return Err(error);
                    }
                }
                let done = done.fetch_add(1, Relaxed) + 1;
                report(Building::Compiled { done, modules: count });
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..jobs.max(1).min(count)).map(|_| scope.spawn(work)).collect();
            let mut results = threads.into_iter().map(|thread| thread.join());
            results.try_for_each(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })?;
        if let Some((directory, _)) = self.cache.as_ref().filter(|_| cached > 0) {
            evict_old_cache_files(directory, MAX_CACHE_BYTES, SystemTime::now());
        }
        objects.retain(|object| object.exists());
        Ok(objects)
    }

    /// The path of a module's object file in the cache, or `None` if the module is too small to be cached or there is no cache.
    fn cached_object_path(&self, module: &Module) -> Option<PathBuf> {
        let (directory, common) = self.cache.as_ref()?;
        let mut hash = Fnv::default();
        hash.bytes(&common.to_le_bytes());
        match module {
            Module::Bitcode(frame) if frame.len() < MIN_CACHED_MODULE_BYTES => return None,
            Module::Bitcode(frame) => hash.bytes(frame),
            Module::Shipped(bitcode) => hash.bytes(bitcode),
            Module::CxxLibrary(library) => hash
                .text(cxx_library::SOURCE)
                .text(&library.version_macros(self.for_source.command[0].as_ref())),
        };
        Some(directory.join(format!("{}.o", hash.hex())))
    }

    /// Compiles the n-th module to `object`, which appears atomically. Does nothing if another process has made that file meanwhile.
    fn compile_module(&self, module: &Module, object: &Path, n: usize) -> Result<(), FlavourError> {
        let lock = object.with_extension("lock");
        let held = File::create(&lock).map_err(file_error_mapper(&lock))?;
        held.lock().map_err(file_error_mapper(&lock))?;
        if object.exists() {
            return Ok(());
        }
        let Backend { command: words, pass } = match module {
            Module::CxxLibrary(_) => self.for_source,
            Module::Bitcode(_) | Module::Shipped(_) => self.for_bitcode,
        };
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        let mut plugin = OsString::from("-fpass-plugin=");
        plugin.push(pass);
        command
            .arg(plugin)
            .args(["-Xclang", "-load", "-Xclang"])
            .arg(pass)
            .args(SYMBOLIC_COMPILE_FLAGS);
        if self.logs_memory_accesses {
            command.args(["-mllvm", "-deadheat-touches"]);
        }
        let source = self.work_directory.join(format!("{n}.source"));
        let written = match module {
            Module::Bitcode(frame) => {
                command.args(["-x", "ir"]).args(self.is_quick.then_some("-O0"));
                let decoder = ruzstd::decoding::StreamingDecoder::new(*frame).map_err(std::io::Error::other);
                decoder.and_then(|mut bitcode| std::io::copy(&mut bitcode, &mut File::create(&source)?).map(drop))
            }
            Module::Shipped(bitcode) => {
                command.args(["-x", "ir", "-O0"]);
                fs::write(&source, bitcode)
            }
            Module::CxxLibrary(library) => {
                command.args(library.compiler_flags());
                fs::write(&source, cxx_library::SOURCE)
            }
        };
        written.map_err(file_error_mapper(&source))?;
        let near = object.with_extension("part");
        run(command.arg(&source).arg("-o").arg(&near))?;
        fs::rename(&near, object).map_err(file_error_mapper(object))
    }
}

/// Removes the least recently used files beyond `limit` bytes, except those used within `MIN_AGE_FOR_EVICTION`. Errors are ignored.
fn evict_old_cache_files(directory: &Path, limit: u64, now: SystemTime) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let described = |entry: fs::DirEntry| {
        let about = entry.metadata().ok()?;
        let age = now.duration_since(about.modified().ok()?).unwrap_or_default();
        Some((age, about.len(), entry.path()))
    };
    let mut files: Vec<_> = entries.filter_map(described).collect();
    files.sort();
    let mut total = 0;
    for (age, size, path) in files {
        total += size;
        if total > limit && age > MIN_AGE_FOR_EVICTION {
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_objects_beyond_the_limit_are_removed() {
        let (place, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
        let ages = [0, 1, 48, 72];
        for hours in ages {
            let file = File::create(place.path().join(hours.to_string())).unwrap();
            file.set_len(10).unwrap();
            file.set_modified(now - Duration::from_secs(hours * 3600)).unwrap();
        }
        let left = || ages.map(|hours| place.path().join(hours.to_string()).exists());
        evict_old_cache_files(place.path(), 30, now);
        assert_eq!(left(), [true, true, true, false]);
        evict_old_cache_files(place.path(), 0, now);
        assert_eq!(left(), [true, true, false, false]);
    }
}
