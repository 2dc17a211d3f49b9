//! Compiles and links the programs of a C or C++ project, at `-O1` with assertions, as `deadheat test` builds them.
//!
//! Both versions of ThreadSanitizer link the objects of clang 22. They differ in their runtimes, which have the same interface.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use rayon::prelude::*;

use super::super::project::Language;
use super::super::source::{self, matching};
use super::{Build, Compiled, Stamp, Workspace, runtime};

const FLAGS: [&str; 6] = ["-O1", "-g", "-w", "-pthread", "-D_GNU_SOURCE", "-ferror-limit=0"];

pub(super) fn build(workspace: &Workspace<'_>, build: Build, sources: u64) -> Result<Compiled> {
    let (project, tree) = (workspace.project, workspace.tree());
    let compiler = if build == Build::Tsan23 { Build::Tsan22 } else { build };
    let objects = workspace.output(compiler).with_extension("objects");
    let [pass, deadheat_runtime] = workspace.deadheat_parts(build)?;
    let shared = matching(&tree, &project.sources)?;
    let mut programs = Vec::new();
    for (name, patterns) in &project.programs {
        programs.push((name, [matching(&tree, patterns)?, shared.clone()].concat()));
    }
    let inputs = (
        sources,
        &project.flags,
        &programs,
        pass,
        fs::read(runtime("mutants.h"))?,
    );
    if let Some(stamp) = Stamp::if_outdated(&objects, &inputs)? {
        let mut files: Vec<&String> = programs.iter().flat_map(|(_, files)| files).collect();
        files.sort();
        files.dedup();
        let compiled = files
            .par_iter()
            .map(|file| compile(workspace, compiler, file, &objects));
        let errors: String = compiled.collect::<Result<_>>()?;
        if !errors.is_empty() {
            return Ok(Err(errors));
        }
        stamp.write()?;
    }
    let output = workspace.output(build);
    if let Some(stamp) = Stamp::if_outdated(&output, (inputs, &project.libraries, deadheat_runtime))? {
        for (name, files) in &programs {
            let has_cxx = project.language == Language::Cxx || !files.iter().all(|file| file.ends_with(".c"));
            let mut link = driver(workspace, build, has_cxx);
            if build == Build::Tsan23 {
                link.arg("-resource-dir").arg(source::tsan_23(&workspace.places.cache)?);
            }
            link.args(files.iter().map(|file| object(&objects, file)));
            source::run(link.args(&project.libraries).arg("-o").arg(output.join(name)))?;
        }
        stamp.write()?;
    }
    Ok(Ok(()))
}

fn driver(workspace: &Workspace<'_>, build: Build, is_cxx: bool) -> Command {
    let mut driver = Command::new(match (build, is_cxx) {
        (Build::Deadheat, false) => workspace.places.dist.join("bin/deadheat-cc"),
        (Build::Deadheat, true) => workspace.places.dist.join("bin/deadheat-c++"),
        (_, false) => "clang-22".into(),
        (_, true) => "clang++-22".into(),
    });
    driver.args(FLAGS).current_dir(workspace.tree()).args(match build {
        Build::Native => Some("-DMUTANT_PROBES"),
        Build::Tsan22 | Build::Tsan23 => Some("-fsanitize=thread"),
        Build::Deadheat => None,
    });
    driver
}

fn object(objects: &Path, file: &str) -> PathBuf {
    objects.join(file.replace('/', "-") + ".o")
}

/// Compiles one source file into `objects`. Returns the compiler's errors, or an empty string on success.
fn compile(workspace: &Workspace<'_>, build: Build, file: &str, objects: &Path) -> Result<String> {
    let mut compile = driver(workspace, build, !file.ends_with(".c"));
    compile
        .arg("-include")
        .arg(runtime("mutants.h"))
        .args(&workspace.project.flags);
    let output = compile.args(["-c", file, "-o"]).arg(object(objects, file)).output()?;
    Ok(match output.status.success() {
        true => String::new(),
        false => format!("{file}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr)),
    })
}
