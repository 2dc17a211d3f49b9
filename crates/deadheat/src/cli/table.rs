//! `table`: hunts in each program of a list, told in a line each.

use super::{arguments, hunting, output};
use super::refusal::{failed, misused};
use deadheat_campaign::confirm::Program;
use deadheat_campaign::input::Input;
use deadheat_campaign::report::table::{Row, Table, VERSION};
use deadheat_campaign::report::{Notice, exit};
use deadheat_campaign::{Extent, Session, inputs};
use std::io::Write;
use std::process::ExitCode;
use std::sync::atomic::Ordering::Relaxed;

/// `deadheat table`.
pub fn table(arguments: arguments::Table, notices: &[Notice]) -> ExitCode {
    if arguments.runs.input.is_some() || arguments.runs.stdin.is_some() {
        return misused(
            &"--input and --stdin cannot be used with `table`: a list names each program's own input: stdin=FILE before its name",
        );
    }
    let programs = match inputs::programs(&arguments.list) {
        Ok(programs) => programs,
        Err(error) => return misused(&error),
    };
    let mut options = match hunting::options(Extent::Hunt, Some(arguments.budget), &arguments.runs, arguments.quiet) {
        Ok(options) => options,
        Err(refusal) => return refusal.exit(),
    };
    options.plain = arguments.plain;
    options.announce = output::may_announce(
        arguments.quiet,
        arguments.format != "human" && arguments.output.is_none(),
    );
    options.requires_exhaustive = arguments.completeness.require_exhaustive;
    let mut asked = hunting::asked(&arguments.runs, Some(arguments.budget));
    asked.requires_exhaustive = options.requires_exhaustive;
    options.effort = asked.effort();
    for notice in notices {
        anstream::eprintln!("deadheat: note: {notice}");
    }
    let mut table = Table {
        version: VERSION,
        rows: Vec::new(),
    };
    let mut status = exit::NOTHING;
    let all = programs.len();
    for (n, program) in programs.into_iter().enumerate() {
        let (name, program) = match program {
            Ok(program) => (words(&program), Ok(program)),
            Err(missing) => (missing.name, Err(missing.why)),
        };
        if options.interrupted.load(Relaxed) {
            table.rows.push(refused(name, "interrupted before it".into()));
            status = exit::FAILED;
            continue;
        }
        if !arguments.quiet {
            anstream::eprintln!("deadheat: {} of {all}: {name}", n + 1);
        }
        let hunt = |program| Session::start(&options).run_one(program).map_err(|e| e.to_string());
        let row = match program.and_then(hunt) {
            Ok(hunt) => Row::of(name, &hunt.report, hunt.trouble),
            Err(why) => refused(name, why),
        };
        let now = match &row {
            row if row.runs == 0 => exit::FAILED,
            row if row.real > 0 => exit::FOUND,
            _ if options.interrupted.load(Relaxed) => exit::FAILED,
            _ => exit::NOTHING,
        };
        status = status.max(now);
        table.rows.push(row);
    }
    let complete = table.rows.iter().all(|row| row.complete);
    let status = exit::if_complete(status, complete, arguments.completeness.is_required());
    let text = match arguments.format.as_str() {
        "json" => table.json(),
        "markdown" => table.markdown(),
        _ => table.text(),
    };
    let written = match &arguments.output {
        Some(path) => super::output::write_file(path, &text),
        None => match std::io::stdout().write_all(text.as_bytes()) {
            Err(e) if e.kind() != std::io::ErrorKind::BrokenPipe => Err(e.to_string()),
            _ => Ok(()),
        },
    };
    match written {
        Ok(()) => ExitCode::from(status),
        Err(error) => failed(&error),
    }
}

fn refused(program: String, why: String) -> Row {
    Row {
        program,
        trouble: Some(why),
        ..Row::default()
    }
}

/// The program's name and arguments.
fn words(program: &Program) -> String {
    Input::of(program, None).map_or_else(|_| program.name.to_string_lossy().into_owned(), |input| input.command())
}
