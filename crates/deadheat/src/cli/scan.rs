//! `deadheat scan`.

mod slices;

use super::arguments::Scan;
use super::refusal::failed;
use super::refusal::Refusal;
use super::interrupt::before_budget;
use crate::driver::llvm_parts;
use deadheat_campaign::baseline::Baseline;
use deadheat_campaign::report::Notice;
use deadheat_campaign::report::notice::ShardNotice;
use deadheat_campaign::report::text_file;
use deadheat_campaign::report::{Finding, Format, Remaining, Report, Verdict, exit};
use deadheat_campaign::scan::{self, Linked, Models, ReadOptions, ScannedProgram, Size, guarded_by, hunted};
use deadheat_campaign::scan_memory::ScanMemory;
use deadheat_campaign::session::test_suite::TestSuite;
use deadheat_campaign::static_findings;
use std::collections::HashMap;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

/// Reads, joins, analyses; says what there is.
pub fn scan(mut scan: Scan) -> ExitCode {
    if scan.inputs.is_empty() && scan.compile_commands.is_empty() && scan.core.is_empty() {
        return super::refusal::misused(&"name programs, objects, archives or bitcode files, or --compile-commands FILE");
    }
    if let Some(missing) = scan.inputs.iter().chain(&scan.compile_commands).find(|path| !path.exists()) {
        return failed(&format!("{}: it does not exist", missing.display()));
    }
    if let Err(refusal) = scan.sharding.prepare(&mut scan.output) {
        return refusal.exit();
    }
    match scan.sharding.is_used() {
        true if scan.print_ir || scan.sizes => return super::refusal::misused(&"--print-ir and --sizes cannot be used with shards"),
        false if scan.store.is_some() => return super::refusal::misused(&"--store needs --shard or --engine slurm"),
        _ => {}
    }
    let clang = match crate::driver::clang::path() {
        Ok(clang) => crate::driver::clang::command_words(&clang, &[]),
        Err(error) if !scan.compile_commands.is_empty() => {
            return failed(&format!("{error}. To install it: {}", crate::driver::fallback::install_clang()));
        }
        Err(_) => Vec::new(),
    };
    let models = match models(&scan.models) {
        Ok(models) => models,
        Err(error) => return super::refusal::misused(&error),
    };
    let whole = |path: &Option<PathBuf>| path.as_ref().and_then(|path| path.canonicalize().ok());
    if whole(&scan.baseline).is_some_and(|known| Some(known) == whole(&scan.output.output)) {
        return super::refusal::misused(
            &"--output would replace the baseline with the new warnings only; to renew it, scan without --baseline",
        );
    }
    let baseline = match scan.baseline.as_deref().map(baseline) {
        Some(Err(error)) => return super::refusal::misused(&error),
        Some(Ok(known)) => Some(known),
        None => None,
    };
    let hunts = match scan.with_hunts.as_deref().map(hunted::findings).transpose() {
        Ok(findings) => findings.unwrap_or_default(),
        Err(error) => return super::refusal::misused(&error),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let options = ReadOptions {
        worker: llvm_parts::worker(&[&scan.inputs[..], &scan.core].concat()),
        jobs: scan.jobs.map_or(cores, |jobs| jobs as usize),
        settings: scan::ReadSettings {
            keep: models.names(),
            as_first_release: baseline.as_ref().is_some_and(Baseline::is_of_first_release),
            ..Default::default()
        },
        cache: if scan.no_cache {
            None
        } else {
            Some(scan.cache.clone().unwrap_or_else(|| ".deadheat/modules".into()))
        },
        clang,
        largest: LARGEST,
    };
    // Whatever decides the exit status is listed.
    scan.all |= scan.output.suspected || scan.output.fail_on.0 == Verdict::Suspected;
    // All that this stage finds is a suspicion.
    scan.output.suspected = true;
    let read = match scan.sharding.is_used() || !scan.core.is_empty() {
        true => slices::read(&scan, &options),
        false => scan::read(&scan.inputs, &scan.compile_commands, &options)
            .map(|linked| ControlFlow::Continue((linked, None)))
            .map_err(|error| Refusal::Failed(error.to_string())),
    };
    let (linked, slice) = match read {
        Ok(ControlFlow::Continue((linked, _))) if scan.print_ir => return print(&linked),
        Ok(ControlFlow::Continue((linked, _))) if scan.sizes => return tell(&linked),
        Ok(ControlFlow::Continue(read)) => read,
        Ok(ControlFlow::Break(status)) => return status,
        Err(refusal) => return refusal.exit(),
    };
    let memory = memory(&scan, &options);
    let status = match (analyse(&linked, &models, &scan, &memory, baseline.as_ref(), &hunts), slice) {
        (reports, Some(slice)) => slice.finish(reports, &scan),
        (Ok(reports), None) => match &reports[..] {
            [(_, report)] => super::output::scanned(report, &scan.output),
            several => super::output::several(several, &scan.output, Path::new(".deadheat")),
        },
        (Err(error), None) => failed(&error),
    };
    match scan.require_complete && status == ExitCode::SUCCESS && !linked.skipped.is_empty() {
        true => ExitCode::from(exit::FAILED),
        false => status,
    }
}

/// What the static stage warns of in a program, for a hunt; modules are kept in the hunt's store.
pub fn warnings(program: &Path, store: &Path, hunt: &deadheat_campaign::Options) -> Result<Arc<[Finding]>, String> {
    if !hunt.quiet {
        anstream::eprintln!("deadheat: scanning {}", program.display());
    }
    let models = models(&[])?;
    let options = ReadOptions {
        worker: llvm_parts::worker(&[program.to_owned()]),
        jobs: hunt.jobs,
        settings: scan::ReadSettings {
            keep: models.names(),
            ..Default::default()
        },
        cache: Some(store.join("modules")),
        clang: Vec::new(),
        largest: LARGEST,
    };
    let linked = scan::read(&[program.to_path_buf()], &[], &options).map_err(|error| error.to_string())?;
    for skipped in &linked.skipped {
        anstream::eprintln!("deadheat: skipped {}: {}", skipped.origin, skipped.reason);
    }
    let Some(scanned) = linked.programs.first() else {
        return Err(format!(
            "{} has no bitcode to scan; build it with deadheat",
            program.display()
        ));
    };
    let options = scan::Options {
        declared_locks: guarded_by::declared_locks(&scanned.program.module, &source_directories(scanned, &[])),
        ..scan::Options::default()
    };
    let report = static_findings::analyse(scanned, &models, &options, &mut scan::Remembered::default())
        .map_err(|error| error.to_string())?;
    Ok(report.findings.into())
}

/// Scans the executable of each selected test once. One that cannot be scanned is hunted without warnings.
pub fn add_warnings(suite: &mut TestSuite, hunt: &deadheat_campaign::Options) -> Result<(), Refusal> {
    let mut scanned: HashMap<PathBuf, Arc<[Finding]>> = HashMap::new();
    for (test, settings) in suite.tests.iter().zip(&mut suite.settings) {
        let Some(settings) = settings.as_mut().filter(|s| !s.skip && test.obstacle.is_none()) else {
            continue;
        };
        let file = &test.program.file;
        if !scanned.contains_key(file) {
            let (program, store, hunt) = (file.clone(), suite.store.clone(), hunt.clone());
            let found = before_budget(move || Ok(warnings(&program, &store, &hunt)))?.unwrap_or_else(|why| {
                suite
                    .notices
                    .push(Notice::Text(format!("not scanned: {}: {why}", file.display())));
                Arc::default()
            });
            scanned.insert(file.clone(), found);
        }
        settings.warnings = scanned[file].clone();
    }
    Ok(())
}

/// Where relative source paths may start: here, beside the program, or beside a compile database.
fn source_directories(program: &ScannedProgram, databases: &[PathBuf]) -> Vec<PathBuf> {
    let beside = program.path.iter().chain(databases).filter_map(|file| file.parent());
    [Path::new(".")].into_iter().chain(beside).map(Path::to_owned).collect()
}

/// The models that come with the tool, and the user's.
fn models(files: &[PathBuf]) -> Result<Models, String> {
    let mut models = Models::built_in().map_err(|error| error.to_string())?;
    for file in files {
        let text = text_file::read(file, text_file::LIST_LIMIT).map_err(|error| error.to_string())?;
        models
            .add(&file.display().to_string(), &text)
            .map_err(|error| error.to_string())?;
    }
    Ok(models)
}

/// What scans with these models of what is named remember.
fn memory(scan: &Scan, options: &ReadOptions) -> ScanMemory {
    let tool = std::env::current_exe().into_iter().chain(scan.models.iter().cloned());
    let tool: Vec<Vec<u8>> = tool.map(|file| std::fs::read(file).unwrap_or_default()).collect();
    let named: Vec<PathBuf> = scan.inputs.iter().chain(&scan.compile_commands).cloned().collect();
    ScanMemory::open(options, &tool, &named)
}

/// What an earlier scan reported.
fn baseline(file: &Path) -> Result<Baseline, String> {
    let text = text_file::read(file, text_file::REPORT_LIMIT).map_err(|error| error.to_string())?;
    Baseline::read(&text).map_err(|error| format!("{}: {error}", file.display()))
}

/// Analyses each program and reports.
fn analyse(
    linked: &Linked,
    models: &Models,
    scan: &Scan,
    memory: &ScanMemory,
    baseline: Option<&Baseline>,
    hunts: &[Finding],
) -> Result<Vec<(String, Report)>, String> {
    for skipped in &linked.skipped {
        anstream::eprintln!("deadheat: skipped {}: {}", skipped.origin, skipped.reason);
    }
    let options = scan::Options {
        always_parallel: scan.always_parallel,
        relay_filters: scan.relay_filters,
        per_object: scan.per_object,
        ..scan::Options::default()
    };
    let (output, is_slice) = (&scan.output, scan.sharding.is_used());
    let mut reports = Vec::new();
    for program in &linked.programs {
        let name = program.path.as_deref().map_or("objects".into(), Path::to_string_lossy);
        let module = &program.program.module;
        if module.units.is_empty() {
            return Err(format!("{name}: no module could be read"));
        }
        // The function may be in another slice.
        let is_wanted = |entry: &String| !is_slice || scan::slices::has_entry(module, entry);
        let (entries, absent): (Vec<String>, Vec<String>) = scan.entry.iter().cloned().partition(is_wanted);
        let options = scan::Options {
            declared_locks: guarded_by::declared_locks(module, &source_directories(program, &scan.compile_commands)),
            observed: hunted::observed(module, hunts),
            entries,
            ..options.clone()
        };
        let used = scan
            .with_hunts
            .is_some()
            .then(|| hunted::notice(hunts, &options.observed));
        match memory.analyse(program, models, &options) {
            Ok((mut report, notes)) => {
                notes.iter().for_each(|note| anstream::eprintln!("deadheat: {note}"));
                report.notices.extend(
                    scan::link_notes(&program.program.report, &program.program.module)
                        .into_iter()
                        .map(Notice::Text),
                );
                let skipped = linked.skipped.iter();
                report.notices.extend(
                    skipped
                        .map(|s| format!("not scanned: {}: {}", s.origin, s.reason))
                        .map(Notice::Text),
                );
                report.stats.remaining.extend(linked.skipped.first().map(|_| Remaining::FilesNotScanned));
                report.notices.extend(used);
                report.notices.extend(absent.into_iter().map(|entry| ShardNotice::NoEntry(entry).into()));
                if let Some(known) = baseline {
                    known.leave_out(&mut report);
                    if is_slice {
                        // It counts the warnings of all other slices as gone.
                        report.notices.pop();
                    }
                }
                if !scan.all && output.format != Format::Json && !is_slice {
                    report = report.default_list();
                }
                reports.push((name.into_owned(), report));
            }
            Err(error) if is_slice && scan.entry.is_empty() && !scan::slices::has_entry(module, "main") => {
                return Err(format!("{name}: {error}; or give every shard the file with main: --core PATH"));
            }
            Err(error) => return Err(format!("{name}: {error}")),
        }
    }
    match reports.is_empty() {
        true => Err("no module could be read".into()),
        false => Ok(reports),
    }
}

/// Bytes of one stored module: far above any compiler's output.
const LARGEST: u64 = 1 << 30;

fn print(linked: &Linked) -> ExitCode {
    let mut out = std::io::stdout().lock();
    for program in &linked.programs {
        if let Err(error) = write!(out, "{}", program.program.module) {
            return failed(&error);
        }
    }
    ExitCode::from(exit::NOTHING)
}

fn tell(linked: &Linked) -> ExitCode {
    for skipped in &linked.skipped {
        anstream::eprintln!("deadheat: skipped {}: {}", skipped.origin, skipped.reason);
    }
    let counts = linked.counts;
    anstream::println!(
        "{} modules ({:.1} MB): {} lowered, {} from the cache, {} repeated, {} skipped",
        counts.found,
        counts.bytes as f64 / 1e6,
        counts.lowered,
        counts.cached,
        counts.repeated,
        linked.skipped.len()
    );
    for program in &linked.programs {
        let size = Size::of(&program.program.module);
        let name = program.path.as_deref().map_or("objects".into(), Path::to_string_lossy);
        anstream::println!(
            "{name}: {} units, {} functions, {} lines, {} instructions, {} accesses ({} with their field), {} calls, {} through pointers, {} assembly",
            size.units,
            size.functions,
            size.lines,
            size.instructions,
            size.accesses,
            size.tagged,
            size.calls,
            size.indirect,
            size.assembly
        );
        for note in scan::link_notes(&program.program.report, &program.program.module) {
            anstream::println!("  {note}");
        }
    }
    if linked.programs.is_empty() {
        return failed(&"no module could be read");
    }
    ExitCode::from(exit::NOTHING)
}
