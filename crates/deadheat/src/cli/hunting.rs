//! `hunt`, `explore`, `detect` and `confirm`: each prepares a program and runs one session.

use super::interrupt::{before_budget, interrupts};
use super::refusal::Refusal;
use super::arguments::groups::{Completeness, Many, Oracles, Output, Runs, Searching};
use super::arguments::{Confirm, Detect, Explore, Hunt};
use super::sharding::{self, Share, Sharding};
use super::{exploring, output, scan, selecting, stdin};
use clap::Args as _;
use deadheat_campaign::confirm::{Oracle, Program};
use deadheat_campaign::guided::Suite;
use deadheat_campaign::inputs::{self, List};
use deadheat_campaign::options::Asked;
use deadheat_campaign::report::coverage::Coverage;
use deadheat_campaign::report::{Format, Notice, Suppressions, Verdict};
use deadheat_campaign::shard::job::{Whole, Work};
use deadheat_campaign::{Effort, Extent, Hunt as Hunted, Options, SearchShard, Session, Store};
use std::ffi::OsString;
use std::ops::ControlFlow;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// A command that runs one session, with the options that it has.
struct Request<'a> {
    extent: Extent,
    budget: Option<Duration>,
    runs: &'a Runs,
    output: &'a Output,
    program: &'a [OsString],
    scan: bool,
    oracles: Option<&'a Oracles>,
    many: Option<&'a Many>,
    search: Option<&'a Searching>,
    completeness: Completeness,
    sharding: Option<&'a Sharding>,
}

/// `deadheat hunt`.
pub fn hunt(mut hunt: Hunt, has_budget: bool, notices: Vec<Notice>) -> ExitCode {
    if let Err(refusal) = hunt.sharding.prepare(&mut hunt.output) {
        return refusal.exit();
    }
    match hunt.configured.load(&[], hunt.output.quiet) {
        Ok(config) => {
            let named = hunt.runs.effort;
            config.complete(&mut hunt.runs, &mut hunt.completeness);
            hunt.output.fail_by_default_on(config.fail_on);
            let asked = Asked {
                effort: named,
                default_effort: config.defaults.effort,
                budget: has_budget.then_some(hunt.budget).or(config.defaults.budget),
                requires_exhaustive: hunt.completeness.require_exhaustive,
                ..asked(&hunt.runs, None)
            };
            (hunt.runs.effort, hunt.budget) = (Some(asked.effort()), asked.budget(hunt.budget));
        }
        Err(refusal) => return refusal.exit(),
    }
    let request = Request {
        scan: hunt.scan,
        oracles: Some(&hunt.oracles),
        many: Some(&hunt.many),
        search: hunt.explore.then_some(&hunt.search),
        completeness: hunt.completeness,
        sharding: Some(&hunt.sharding),
        ..Request::new(Extent::Hunt, Some(hunt.budget), &hunt.runs, &hunt.output, &hunt.program)
    };
    request.serve(notices)
}

/// `deadheat explore`.
pub fn explore(mut explore: Explore, notices: Vec<Notice>) -> ExitCode {
    explore.output.suspected = true;
    let request = Request {
        search: Some(&explore.search),
        ..Request::new(
            Extent::Detect,
            Some(explore.budget),
            &explore.runs,
            &explore.output,
            &explore.program,
        )
    };
    request.serve(notices)
}

/// `deadheat detect`.
pub fn detect(mut detect: Detect, notices: Vec<Notice>) -> ExitCode {
    detect.output.suspected = true;
    let request = Request {
        many: Some(&detect.many),
        ..Request::new(Extent::Detect, None, &detect.runs, &detect.output, &detect.program)
    };
    request.serve(notices)
}

/// `deadheat confirm`.
pub fn confirm(confirm: Confirm, notices: Vec<Notice>) -> ExitCode {
    let extent = Extent::Confirm(confirm.ids.iter().map(|id| id.to_uppercase()).collect());
    Request::new(
        extent,
        Some(confirm.budget),
        &confirm.runs,
        &confirm.output,
        &confirm.program,
    )
    .serve(notices)
}

impl<'a> Request<'a> {
    fn new(
        extent: Extent,
        budget: Option<Duration>,
        runs: &'a Runs,
        output: &'a Output,
        program: &'a [OsString],
    ) -> Self {
        Request {
            extent,
            budget,
            runs,
            output,
            program,
            scan: false,
            oracles: None,
            many: None,
            search: None,
            completeness: Completeness::default(),
            sharding: None,
        }
    }

    /// Runs the session and writes its report.
    fn serve(&self, notices: Vec<Notice>) -> ExitCode {
        swallowed(self.program.get(1..).unwrap_or_default());
        self.run(notices).unwrap_or_else(|refusal| refusal.exit())
    }

    fn run(&self, notices: Vec<Notice>) -> Result<ExitCode, Refusal> {
        let mut options = reporting(self.extent.clone(), self.budget, self.runs, self.output)?;
        options.requires_exhaustive = self.completeness.require_exhaustive;
        if let Some(oracles) = self.oracles {
            options.oracle = Oracle {
                check: oracles.check.clone(),
                same_output: oracles.expect_output.is_some(),
            };
        }
        let mut program = program(self.program, self.runs, &options)?;
        if self.runs.input.is_none() {
            program.stdin = stdin::capture(self.runs.stdin.as_deref()).map_err(Refusal::Failed)?;
        }
        let list = self.many.and_then(|many| many.inputs.as_ref());
        let list = list.map(|list| inputs::read(list, &program)).transpose();
        let mut list = list.map_err(|error| Refusal::Failed(error.to_string()))?;
        let share = match self.share(&program, list.as_ref(), &options)? {
            ControlFlow::Continue(share) => share,
            ControlFlow::Break(status) => return Ok(status),
        };
        if let Some(share) = &share {
            options.store = Some(share.store.clone());
            match &mut list {
                Some(list) => list.programs = share.part.select(std::mem::take(&mut list.programs)),
                None => {
                    let shard = share.part.shard;
                    let own = SearchShard { index: shard.index - 1, count: shard.count };
                    (options.seed, options.shard) = (shard.seed(options.seed), (options.effort == Effort::Exhaustive).then_some(own));
                }
            }
        }
        let (mut hunt, coverage) = self.session(program, list, options)?;
        hunt.report.notices.extend(notices);
        share.map_or(Ok(()), |share| share.finish(&mut hunt))?;
        output::concurrency(&mut hunt, self.runs);
        Ok(output::hunted(&hunt, self.output, self.completeness, coverage))
    }

    /// This process's part of the inputs or seeds, if the hunt is split.
    fn share(
        &self,
        program: &Program,
        list: Option<&List>,
        options: &Options,
    ) -> Result<ControlFlow<ExitCode, Option<Share>>, Refusal> {
        let Some(sharding) = self.sharding else {
            return Ok(ControlFlow::Continue(None));
        };
        let request = sharding::Request {
            store: options.store_directory(program),
            is_default_store: options.store.is_none(),
            stdin: &program.stdin,
            enough: options.enough,
            output: self.output,
            completeness: self.completeness,
        };
        match list {
            Some(list) => sharding.begin(Work::Inputs, || Whole::of_inputs(&list.programs), &request),
            None => sharding.begin(Work::Seeds, || Whole::of_seeds(program, options.seed), &request),
        }
    }

    fn session(
        &self,
        program: Program,
        list: Option<List>,
        mut options: Options,
    ) -> Result<(Hunted, Option<Coverage>), Refusal> {
        if self.scan {
            let (file, store, own) = (program.file.clone(), options.store_directory(&program), options.clone());
            options.warnings = before_budget(move || scan::warnings(&file, &store, &own))?;
        }
        if let Some(search) = self.search {
            let (hunt, coverage) = exploring::run(&program, &options, search)?;
            return Ok((hunt, Some(coverage)));
        }
        let session = Session::start(&options);
        let Some((many, list)) = self.many.zip(list) else {
            return Ok((session.run_one(program)?, None));
        };
        let measuring = (!many.no_select).then(|| selecting::measuring(&many.measuring, &program, options.jobs));
        let mut suite = Suite::open(&program, list, &options, measuring.as_ref(), session.budget())?;
        Ok((session.run(&program, &mut suite)?, None))
    }
}

/// Notes options of deadheat's own that went to the program, where no `--` says that they should.
fn swallowed(arguments: &[OsString]) {
    if std::env::args_os().any(|a| a == "--") {
        return;
    }
    let own = Hunt::augment_args(clap::Command::new("hunt"));
    let known: Vec<String> = own
        .get_arguments()
        .filter_map(|a| a.get_long().map(|name| format!("--{name}")))
        .collect();
    for argument in arguments.iter().filter_map(|a| a.to_str()) {
        let name = argument.split('=').next().unwrap_or_default();
        if known.iter().any(|k| k == name) {
            anstream::eprintln!(
                "deadheat: note: {name} comes after the program and is given to it; deadheat's own options come first: deadheat hunt {name} … -- PROGRAM"
            );
        }
    }
}

/// The options of a session whose report goes where `output` says.
pub fn reporting(extent: Extent, budget: Option<Duration>, runs: &Runs, output: &Output) -> Result<Options, Refusal> {
    let options = Options {
        enough: runs.fail_fast.then_some(output.fail_on.0),
        fails_on: output.fail_on.0.max(Verdict::Real),
        announce: output::may_announce(output.quiet, output.format != Format::Human && output.output.is_none()),
        measures_concurrency: runs.concurrency_coverage || runs.concurrency_lcov.is_some() || output.has(Format::Html) && extent == Extent::Hunt,
        ..options(extent, budget, runs, output.quiet)?
    };
    output::check(output).map_err(Refusal::Usage)?;
    if let Some(file) = runs.concurrency_lcov.as_ref().filter(|file| file.parent().is_some_and(|d| !d.join(".").is_dir())) {
        return Err(Refusal::Usage(format!("the directory of {} does not exist", file.display())));
    }
    output::protect_baseline(output, runs.baseline.as_deref()).map_err(Refusal::Usage)?;
    Ok(options)
}

/// The program that a command line names, with the stored input of `--input` if there is one.
pub fn program(words: &[OsString], runs: &Runs, options: &Options) -> Result<Program, Refusal> {
    let Some((name, arguments)) = words.split_first() else {
        return Err(Refusal::Usage("name the program to run".into()));
    };
    let program = super::python::find(name, arguments.to_vec()).map_err(Refusal::Failed)?;
    match &runs.input {
        Some(id) => stored(&program, &options.store_directory(&program), id).map_err(Refusal::Failed),
        None => Ok(program),
    }
}

/// What these options say about the effort.
pub fn asked(runs: &Runs, budget: Option<Duration>) -> Asked {
    Asked {
        effort: runs.effort,
        budget,
        has_runs: runs.runs.is_some(),
        ..Asked::default()
    }
}

/// How programs are to be run.
pub fn options(extent: Extent, budget: Option<Duration>, runs: &Runs, quiet: bool) -> Result<Options, Refusal> {
    if budget.is_some_and(|b| b.is_zero()) && runs.runs.is_none() {
        return Err(Refusal::Usage(
            "a budget of 0 leaves no time for a single run; use for example --budget 10s, or --runs N".into(),
        ));
    }
    if runs.timeout.is_some_and(|t| t.is_zero()) {
        return Err(Refusal::Usage(
            "no run can end within a timeout of 0; use for example --timeout 10s".into(),
        ));
    }
    super::tsan_options::check().map_err(Refusal::Usage)?;
    let named = super::tsan_options::value("suppressions").map(std::path::PathBuf::from);
    let suppressions = match runs.suppressions.as_ref().or(named.as_ref()) {
        Some(file) => Suppressions::read(file).map_err(|e| Refusal::Usage(e.to_string()))?,
        None => Suppressions::default(),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Ok(Options {
        extent,
        budget,
        effort: asked(runs, budget).effort(),
        reuse: !runs.no_reuse,
        cache: runs.cache.clone(),
        runs: runs.runs,
        tries: runs.tries,
        walks: runs.walks,
        memory_model: runs.memory_model,
        max_spurious: runs.max_spurious,
        requires_exhaustive: false,
        shard: None,
        enough: runs.fail_fast.then_some(Verdict::Real),
        fails_on: Verdict::Real,
        plain: 0,
        jobs: runs.jobs.map_or(cores, |j| j as usize),
        seed: runs.seed,
        switch: (runs.switch * 1024.0).round() as u32,
        isolate: !runs.no_isolation,
        setup: runs.setup.clone(),
        client: runs.serving.client(),
        oracle: Oracle::default(),
        follow: !runs.serving.no_follow,
        limit: runs.timeout,
        measures_concurrency: false,
        quiet,
        announce: !quiet,
        store: runs.store.clone(),
        suppressions: Arc::new(suppressions),
        baseline: output::baseline(runs.baseline.as_deref()).map_err(Refusal::Usage)?,
        interrupted: interrupts(),
        functions: None,
        warnings: Arc::default(),
        earlier: Arc::default(),
        store_is_locked: false,
        replay_setup: None,
        previous_run: None,
        scenario_budget: None,
        first_scenario: None,
        may_fail: false,
        scenario: None,
        share: None,
        command_line: (runs.command_line.clone()).unwrap_or_else(|| super::config::command_line(runs)),
        test: None,
    })
}

/// The program with an input that an exploration stored.
fn stored(program: &Program, store: &Path, id: &str) -> Result<Program, String> {
    let store = Store::read(store).map_err(|e| e.to_string())?;
    let all = store.inputs().map_err(|e| e.to_string())?;
    let mut of_program = all.iter().filter(|i| i.program().file == program.file);
    let found = of_program.find(|i| i.id() == id.to_lowercase());
    let input = found.ok_or_else(|| format!("there is no input {id} of {} in this store", program.file.display()))?;
    Ok(input.program())
}
