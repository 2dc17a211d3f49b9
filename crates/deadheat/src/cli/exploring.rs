//! `explore`, and `hunt --explore`.

use super::arguments::groups::Searching;
use super::refusal::Refusal;
use super::interrupt::before_budget;
use crate::driver::flavour::{self, Building};
use deadheat_campaign::confirm::Program;
use deadheat_campaign::explore::{Bounds, Exploration, Prune, explore};
use deadheat_campaign::input::{Input, hash_file};
use deadheat_campaign::progress::Progress;
use deadheat_campaign::report::coverage::Coverage;
use deadheat_campaign::{Hunt, HuntError, Options, Session, Store};
use std::path::Path;

/// Makes the symbolic build, runs a session on the inputs that the search finds, and writes coverage and inputs if asked to.
pub fn run(program: &Program, options: &Options, search: &Searching) -> Result<(Hunt, Coverage), Refusal> {
    program.check().map_err(HuntError::from)?;
    let store = options.store_directory(program);
    let (file, cache, jobs, quiet) = (program.file.clone(), store.clone(), options.jobs, options.quiet);
    let progress = Progress::new(quiet);
    let announce = move |building| match building {
        Building::Begins { modules, cached } if !quiet && modules > 1 => {
            let once = match cached {
                0 => "",
                _ => "; large ones, such as a standard library, are cached for later builds",
            };
            progress.print(&format!("deadheat: compiling {modules} modules once more, for symbolic execution{once}"));
            progress.waiting(&format!("symbolic build: 0 of {modules} modules"));
        }
        Building::Begins { .. } => {}
        Building::Compiled { done, modules } if done == modules => progress.finish(),
        Building::Compiled { done, modules } => progress.waiting(&format!("symbolic build: {done} of {modules} modules")),
        Building::NoCxxLibrary(error) => progress.print(&format!(
            "deadheat: warning: the C++ library's strings and streams stay concrete, because {error}"
        )),
    };
    let touches = search.prune == Prune::RaceSafe;
    let flavour =
        before_budget(move || flavour::symbolic(&file, &cache, jobs, touches, announce).map_err(|e| e.to_string()))?;
    let how = Exploration {
        order: search.search,
        prune: search.prune,
        bounds: Bounds {
            per_side: search.per_side,
            ..Bounds::default()
        },
        inputs: search.most_inputs,
        room: search.room,
        anew: search.anew,
        mutate: !search.no_mutation,
        fixed: search.fixed.unwrap_or_default(),
        ..Exploration::new(flavour)
    };
    let session = Session::start(options);
    let mut explorer = explore(program.clone(), options, &how, session.budget())?;
    let hunt = session.run(program, &mut explorer)?;
    let coverage = explorer.coverage();
    if search.coverage {
        anstream::eprint!("{}", coverage.table());
    }
    if let Some(path) = &search.lcov {
        super::output::write_file(path, &coverage.lcov()).map_err(Refusal::Failed)?;
    }
    if let Some(directory) = &search.export {
        export(program, &store, directory, quiet).map_err(Refusal::Failed)?;
    }
    Ok((hunt, coverage))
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
