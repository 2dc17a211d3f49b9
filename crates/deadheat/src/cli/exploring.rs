//! `explore`, and `hunt --explore`.

use super::arguments::{Explore, Output, Runs, Searching};
use super::hunting::{Refusal, prepare, store_of};
use super::{failed, misused, output, scan};
use crate::driver::flavour;
use deadheat_campaign::confirm::Program;
use deadheat_campaign::explore::{Bounds, Exploration, Prune, explore as run};
use deadheat_campaign::input::{Input, hash_file};
use deadheat_campaign::{Extent, Store};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// `deadheat explore`.
pub fn explore(explore: Explore) -> ExitCode {
    let output = Output {
        suspected: true,
        ..explore.output
    };
    go(
        explore.budget,
        Then::Detect,
        &explore.search,
        &explore.runs,
        &output,
        explore.program,
    )
}

/// What is done with the inputs that bring something.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Then {
    /// Their suspicions are told.
    Detect,
    /// They are hunted with; `scan`: for what the static stage warns of, too.
    Hunt { scan: bool },
}

/// Explores.
pub fn go(
    budget: Duration,
    then: Then,
    search: &Searching,
    runs: &Runs,
    output: &Output,
    program: Vec<OsString>,
) -> ExitCode {
    let (program, mut options) = match prepare(Extent::Hunt, Some(budget), runs, output, program) {
        Ok(ready) => ready,
        Err(Refusal::Usage(text)) => return misused(&text),
        Err(Refusal::Failed(text)) => return failed(&text),
    };
    if let Err(error) = program.check() {
        return failed(&error);
    }
    let store = store_of(&program, options.store.as_deref());
    if then == (Then::Hunt { scan: true }) {
        match scan::warnings(&program.file, &store, &options) {
            Ok(warnings) => options.warnings = warnings,
            Err(error) => return failed(&error),
        }
    }
    let announce = |modules| {
        if modules > 1 && !output.quiet {
            anstream::eprintln!("deadheat: compiling {modules} modules once more, for symbolic execution");
        }
    };
    let touches = search.prune == Prune::RaceSafe;
    let flavour = match flavour::symbolic(&program.file, &store, options.jobs, touches, announce) {
        Ok(flavour) => flavour,
        Err(error) => return failed(&error),
    };
    let how = Exploration {
        order: search.search,
        prune: search.prune,
        bounds: Bounds {
            per_side: search.per_side,
            ..Bounds::default()
        },
        inputs: search.most_inputs,
        room: search.room,
        confirm: then != Then::Detect,
        anew: search.anew,
        mutate: !search.no_mutation,
        fixed: search.fixed.unwrap_or_default(),
        ..Exploration::new(flavour)
    };
    match run(program.clone(), &options, &how, deadheat_campaign::hunt::hunt) {
        Ok((hunt, coverage)) => {
            if search.coverage {
                anstream::eprint!("{}", coverage.table());
            }
            if let Some(path) = &search.lcov
                && let Err(error) = std::fs::write(path, coverage.lcov())
            {
                return failed(&format!("{}: {error}", path.display()));
            }
            if let Some(directory) = &search.export
                && let Err(error) = export(&program, &store, directory, output.quiet)
            {
                return failed(&error);
            }
            output::finish_covered(
                &hunt.report,
                output,
                hunt.store.as_deref(),
                hunt.interrupted,
                hunt.trouble.as_ref(),
                Some(coverage),
            )
        }
        Err(error) => failed(&error),
    }
}

/// Writes the inputs of the program that are stored.
fn export(program: &Program, store: &Path, directory: &Path, quiet: bool) -> Result<(), String> {
    let told = |error: &dyn std::fmt::Display| error.to_string();
    let inputs = Store::read(store).and_then(|s| s.inputs()).map_err(|e| told(&e))?;
    let hash = hash_file(&program.file).map_err(|e| told(&e))?;
    // The oldest first; the given one was stored last.
    let own: Vec<Input> = inputs.into_iter().filter(|i| i.program == hash).rev().collect();
    deadheat_campaign::export::export(&own, program, directory).map_err(|e| told(&e))?;
    if !quiet {
        let (count, list) = (own.len(), directory.join("inputs.txt"));
        anstream::eprintln!(
            "deadheat: {count} inputs are in {}, listed in {}",
            directory.display(),
            list.display()
        );
    }
    Ok(())
}
