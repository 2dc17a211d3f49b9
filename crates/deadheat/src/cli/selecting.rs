//! `select`.

use super::arguments::groups::Measuring;
use super::arguments::Select;
use super::interrupt::interrupts;
use super::refusal::{failed, misused};
use crate::driver::llvm_parts;
use deadheat_campaign::budget::Budget;
use deadheat_campaign::confirm::{Oracle, Program};
use deadheat_campaign::left_out::{Assumptions, Reading};
use deadheat_campaign::report::selection::SelectionReport;
use deadheat_campaign::report::text_file;
use deadheat_campaign::selecting::Granularity;
use deadheat_campaign::{Extent, Options, guided};
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

/// `deadheat select`.
pub fn select(select: Select) -> ExitCode {
    let earlier = match select.against.as_deref().map(earlier).transpose() {
        Ok(earlier) => earlier,
        Err(error) => return misused(&error),
    };
    let Some((name, arguments)) = select.program.split_first() else {
        return misused(&"name the program to run");
    };
    let program = match Program::find(name, arguments.to_vec()) {
        Ok(program) => program,
        Err(error) => return failed(&error),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let options = Options {
        measures_concurrency: false,
        enough: None,
        fails_on: deadheat_campaign::report::Verdict::Real,
        extent: Extent::Detect,
        budget: None,
        effort: Default::default(),
        reuse: false,
        cache: None,
        runs: None,
        tries: None,
        walks: None,
        memory_model: Default::default(),
        max_spurious: 0,
        requires_exhaustive: false,
        shard: None,
        plain: 0,
        jobs: select.jobs.map_or(cores, |j| j as usize),
        seed: 1,
        switch: 0,
        isolate: !select.no_isolation,
        setup: select.setup.clone(),
        oracle: Oracle::default(),
        client: select.serving.client(),
        follow: !select.serving.no_follow,
        limit: select.timeout,
        quiet: select.quiet,
        announce: false,
        store: select.store.clone(),
        suppressions: Arc::default(),
        baseline: None,
        interrupted: interrupts(),
        functions: None,
        earlier: Arc::default(),
        warnings: Arc::default(),
        store_is_locked: false,
        replay_setup: None,
        previous_run: None,
        scenario_budget: None,
        first_scenario: None,
        may_fail: false,
        share: None,
        command_line: Default::default(),
        test: None,
        scenario: None,
    };
    let list = match deadheat_campaign::inputs::read(&select.inputs, &program) {
        Ok(list) => list,
        Err(error) => return failed(&error),
    };
    let mut report = match guided::select(
        &program,
        list,
        &options,
        &measuring(&select.measuring, &program, options.jobs),
        &Budget::start(&options),
    ) {
        Ok((_, _, report)) => report,
        Err(error) => return failed(&error),
    };
    if let Some(earlier) = earlier {
        report.compare(&earlier);
    }
    let text = match select.format.as_str() {
        "json" => report.json(),
        "html" => report.html(),
        _ => report.text(select.all),
    };
    let written = match &select.output {
        Some(path) => super::output::write_file(path, &text),
        None => match std::io::stdout().write_all(text.as_bytes()) {
            Err(e) if e.kind() != std::io::ErrorKind::BrokenPipe => Err(e.to_string()),
            _ => Ok(()),
        },
    };
    match written {
        Err(error) => failed(&error),
        Ok(()) if report.inputs.iter().any(|i| !i.measured) => failed(&"not every input could be measured"),
        Ok(()) => ExitCode::SUCCESS,
    }
}

/// How the options say that inputs are measured.
pub fn measuring(chosen: &Measuring, program: &Program, jobs: usize) -> guided::Measuring {
    let reading = || Reading {
        worker: llvm_parts::worker(std::slice::from_ref(&program.file)),
        jobs,
        cache: None,
        assumptions: Assumptions {
            loops: !chosen.no_loop_assumption,
        },
    };
    guided::Measuring {
        leaving_out: chosen.leave_out.then(reading),
        granularity: match chosen.pairs_only {
            true => Granularity::Functions,
            false => Granularity::Statements,
        },
    }
}

/// A selection written before.
fn earlier(path: &std::path::Path) -> Result<SelectionReport, String> {
    let told = |e: String| format!("{}: {e}", path.display());
    let text = text_file::read(path, text_file::REPORT_LIMIT).map_err(|e| e.to_string())?;
    SelectionReport::from_json(&text).map_err(told)
}
