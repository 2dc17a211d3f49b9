//! Compiles and links the programs of a C or C++ project, at `-O1` with assertions, as `deadheat test` builds them.
//!
//! Both versions of ThreadSanitizer link the objects of clang 22. They differ in their runtimes, which have the same interface.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use rayon::prelude::*;

use super::super::project::ProjectLanguage;
use super::super::source::{self, files_matching_globs};
use super::{BuildInputsStamp, BuildInstrumentation, CompilationResult, ProjectBuildDirectory, mutant_runtime_path};

const COMMON_COMPILER_FLAGS: [&str; 6] = ["-O1", "-g", "-w", "-pthread", "-D_GNU_SOURCE", "-ferror-limit=0"];

pub(super) fn build_c_or_cxx_tests(
    workspace: &ProjectBuildDirectory<'_>,
    build: BuildInstrumentation,
    sources: u64,
) -> Result<CompilationResult> {
    let (project, tree) = (workspace.project, workspace.source_directory());
    let compiler = if build == BuildInstrumentation::Tsan23 {
        BuildInstrumentation::Tsan22
    } else {
        build
    };
    let objects = workspace.output_directory(compiler).with_extension("objects");
    let [pass, deadheat_runtime] = workspace.pass_and_runtime_hashes(build)?;
    let shared = files_matching_globs(&tree, &project.sources)?;
    let mut programs = Vec::new();
    for (name, patterns) in &project.programs {
        programs.push((name, [files_matching_globs(&tree, patterns)?, shared.clone()].concat()));
    }
    let inputs = (
        sources,
        &project.flags,
        &programs,
        pass,
        fs::read(mutant_runtime_path("mutants.h"))?,
    );
    if let Some(stamp) = BuildInputsStamp::clear_directory_if_outdated(&objects, &inputs)? {
        let mut files: Vec<&String> = programs.iter().flat_map(|(_, files)| files).collect();
        files.sort();
        files.dedup();
        let compiled = files
            .par_iter()
            .map(|file| compile_source_file(workspace, compiler, file, &objects));
        let errors: String = compiled.collect::<Result<_>>()?;
        if !errors.is_empty() {
            return Ok(Err(errors));
        }
        stamp.mark_up_to_date()?;
    }
    let output = workspace.output_directory(build);
    if let Some(stamp) =
        BuildInputsStamp::clear_directory_if_outdated(&output, (inputs, &project.libraries, deadheat_runtime))?
    {
        for (name, files) in &programs {
            let has_cxx = project.language == ProjectLanguage::Cxx || !files.iter().all(|file| file.ends_with(".c"));
            let mut link = compiler_command(workspace, build, has_cxx);
            if build == BuildInstrumentation::Tsan23 {
                link.arg("-resource-dir")
                    .arg(source::fetch_tsan_23_resource_dir(&workspace.places.cache)?);
            }
            link.args(files.iter().map(|file| object_file_path(&objects, file)));
            source::run_and_capture_stdout(link.args(&project.libraries).arg("-o").arg(output.join(name)))?;
        }
        stamp.mark_up_to_date()?;
    }
    Ok(Ok(()))
}

fn compiler_command(workspace: &ProjectBuildDirectory<'_>, build: BuildInstrumentation, is_cxx: bool) -> Command {
    let mut driver = Command::new(match (build, is_cxx) {
        (BuildInstrumentation::Deadheat, false) => workspace.places.dist.join("bin/deadheat-cc"),
        (BuildInstrumentation::Deadheat, true) => workspace.places.dist.join("bin/deadheat-c++"),
        (_, false) => "clang-22".into(),
        (_, true) => "clang++-22".into(),
    });
    driver
        .args(COMMON_COMPILER_FLAGS)
        .current_dir(workspace.source_directory())
        .args(match build {
            BuildInstrumentation::Native => Some("-DMUTANT_PROBES"),
            BuildInstrumentation::Tsan22 | BuildInstrumentation::Tsan23 => Some("-fsanitize=thread"),
            BuildInstrumentation::Deadheat => None,
        });
    driver
}

fn object_file_path(objects: &Path, file: &str) -> PathBuf {
    objects.join(file.replace('/', "-") + ".o")
}

/// Compiles one source file into `objects`. Returns the compiler's errors, or an empty string on success.
fn compile_source_file(
    workspace: &ProjectBuildDirectory<'_>,
    build: BuildInstrumentation,
    file: &str,
    objects: &Path,
) -> Result<String> {
    let mut compile = compiler_command(workspace, build, !file.ends_with(".c"));
    compile
        .arg("-include")
        .arg(mutant_runtime_path("mutants.h"))
        .args(&workspace.project.flags);
    let output = compile
        .args(["-c", file, "-o"])
        .arg(object_file_path(objects, file))
        .output()?;
    Ok(match output.status.success() {
        true => String::new(),
        false => format!("{file}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr)),
    })
}
