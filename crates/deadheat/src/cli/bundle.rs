//! `bundle` writes a finding to a file, and `replay FILE` runs that file on any machine.

use super::arguments::Replay;
use super::interrupt::interrupts;
use super::refusal::{failed, misused};
use super::{duration, replay};
use clap::Args;
use deadheat_campaign::bundle::manifest::SerdeOsString;
use deadheat_campaign::bundle::{self, BundleError, BundleManifest, PortabilityWarning, UnpackedBundle, WrittenBundle};
use deadheat_campaign::confirm::StageOptions;
use deadheat_campaign::describe::end_of_run;
use deadheat_campaign::input::shell_word;
use deadheat_campaign::report::{exit, words};
use deadheat_campaign::store::debugging::Debugging;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The examples and notes at the end of `deadheat bundle --help`.
pub const BUNDLE_AFTER_HELP: &str = "\
Examples:

  deadheat bundle F3 -o F3.tar.gz      in CI, or wherever the hunt ran
  deadheat replay F3.tar.gz            on another machine, as any user

The bundle holds the schedule, the program, its own libraries, its standard input, the
files that its arguments name, and those other files and environment variables without
which the run changes. The command lists them; check the list before you share the file.

Exit status: 0 the bundle was written and replays, 2 wrong usage, 3 it was not written
or did not replay.";

/// Arguments of `bundle`.
#[derive(Debug, Args)]
pub struct Bundle {
    /// A finding's id, such as F3
    id: String,
    /// Use the run of this test. By default, it is the run that the report shows
    #[arg(long, value_name = "NAME")]
    test: Option<String>,
    /// The file to write, a gzip-compressed tar file; ID.tar.gz by default
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Directory that keeps findings and schedules
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// Run on the real file system while finding out which files are needed
    #[arg(long)]
    no_isolation: bool,
    /// Wall-clock limit of a run
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    timeout: Option<Duration>,
    /// The program, if it was moved since the hunt
    #[arg(last = true, value_name = "PROGRAM")]
    program: Option<OsString>,
}

/// The options of runs that repeat an execution.
pub fn replay_run_options(isolate: bool, timeout: Option<Duration>) -> StageOptions {
    StageOptions {
        isolate,
        limit: timeout.unwrap_or(replay::USUAL_LIMIT),
        interrupted: interrupts(),
        ..StageOptions::default()
    }
}

/// `deadheat bundle`.
pub fn bundle(arguments: Bundle) -> ExitCode {
    let stored = replay::from_store(
        &arguments.id,
        arguments.test.as_deref(),
        arguments.store.as_deref(),
        arguments.program.as_deref(),
    );
    let (input, execution, finding) = match stored {
        Ok((input, execution, Some(finding))) => (input, execution, finding),
        Ok(_) => return failed(&format!("the stored finding {} is damaged; hunt again", arguments.id)),
        Err(error) => return failed(&error),
    };
    let file = arguments
        .output
        .unwrap_or_else(|| format!("{}.tar.gz", finding.id).into());
    if file.exists() && !file.is_file() {
        return misused(&format!(
            "{} is not a regular file; name one with -o FILE",
            file.display()
        ));
    }
    let options = replay_run_options(!arguments.no_isolation, arguments.timeout);
    match bundle::write_bundle_of_execution((&input, &execution, &finding), &file, options) {
        Ok(packed) => print_bundle_contents(&packed, &file),
        Err(error) => failed(&error),
    }
}

fn print_bundle_contents(packed: &WrittenBundle, file: &Path) -> ExitCode {
    let (manifest, file) = (
        &packed.manifest,
        deadheat_campaign::input::shell_word(file.as_os_str().as_encoded_bytes()),
    );
    anstream::eprintln!("deadheat: wrote {} to {file}", manifest.finding.id);
    print_bundled_command(manifest);
    for path in &packed.files {
        print_labelled_row("file", &path.to_string_lossy());
    }
    match &packed.caveat {
        None => anstream::eprintln!("deadheat: it replays in another directory; run it with: deadheat replay {file}"),
        Some(PortabilityWarning::AbsolutePaths(paths)) => {
            for path in paths {
                anstream::eprintln!(
                    "deadheat: warning: the program loads {} by its absolute path, so a replay needs the file there",
                    path.display()
                );
            }
        }
        Some(PortabilityWarning::NotRepeated) => {
            return failed(
                &"the bundle does not replay in another directory. The run depends on its own path, or on a file that \
                  is neither named by an argument nor near the working directory",
            );
        }
    }
    ExitCode::SUCCESS
}

/// Escapes control characters, with which a bundle could hide a part of its command on a terminal.
fn escape_control_characters(text: &str) -> String {
    let escaped = |c: char| match c {
        '\'' | '"' | '\\' => c.to_string(),
        _ => c.escape_debug().to_string(),
    };
    text.chars().map(escaped).collect()
}

fn print_labelled_row(label: &str, text: &str) {
    anstream::eprintln!("  {label:<12} {}", escape_control_characters(text));
}

fn print_bundled_command(manifest: &BundleManifest) {
    let quoted = |word: &SerdeOsString| shell_word(word.0.as_encoded_bytes());
    let program = SerdeOsString::from(&manifest.program.original_absolute_path());
    let words: Vec<_> = [&program].into_iter().chain(&manifest.arguments).map(quoted).collect();
    print_labelled_row("command", &words.join(" "));
    print_labelled_row(
        "directory",
        &manifest.directory.original_absolute_path().to_string_lossy(),
    );
    manifest
        .setup
        .iter()
        .for_each(|setup| print_labelled_row("setup", setup));
    manifest
        .client
        .iter()
        .for_each(|client| print_labelled_row("client", &client.command));
    for (name, value) in &manifest.environment {
        print_labelled_row("environment", &format!("{}={}", name.0.display(), quoted(value)));
    }
    for (name, _) in &manifest.withheld {
        let name = name.0.display();
        print_labelled_row(
            "inherits",
            &format!("{name} (its value is not in the bundle; a replay takes it from its own environment)"),
        );
    }
}

/// Whether the argument of `replay` names a bundle, not a finding or a token.
pub fn is_file_name(id: &str) -> bool {
    let is_id = id.trim_start_matches(['F', 'f']).parse::<u64>().is_ok();
    let is_path = id.contains(['/', '.']) && !id.starts_with("dh1.");
    !is_id && (is_path || Path::new(id).is_file())
}

/// `deadheat replay FILE`.
pub fn replay(arguments: &Replay) -> ExitCode {
    let changes_input = arguments.stdin.is_some() || arguments.setup.is_some() || arguments.serving.with.is_some();
    if changes_input || arguments.serving.no_follow || arguments.store.is_some() || !arguments.program.is_empty() {
        return misused(
            &"a bundle holds its program and input; leave out PROGRAM, --store, --stdin, --setup, --with and --no-follow",
        );
    }
    unpack_and_replay(Path::new(&arguments.id), arguments)
        .unwrap_or_else(|error| failed(&format!("{}: {error}", arguments.id)))
}

fn unpack_and_replay(file: &Path, arguments: &Replay) -> Result<ExitCode, BundleError> {
    let options = replay_run_options(!arguments.no_isolation, arguments.timeout);
    let unpacked = UnpackedBundle::open(file)?;
    let (manifest, finding) = (&unpacked.manifest, &unpacked.manifest.finding);
    let (id, summary) = (
        escape_control_characters(&finding.id),
        escape_control_characters(&words::summary(finding)),
    );
    anstream::eprintln!("deadheat: {} holds {id}: {summary}", file.display());
    anstream::eprintln!("deadheat: the replay will run the bundle's copy of this program, with your permissions:");
    print_bundled_command(manifest);
    for library in manifest.libraries.iter().chain(&manifest.children) {
        print_labelled_row("loads", &library.original_absolute_path().to_string_lossy());
    }
    if arguments.dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.gdb {
        let debugging = match Debugging::prepare(
            &unpacked.prepare_run_environment(&options)?,
            &unpacked.execution,
            Some(finding),
        ) {
            Ok(debugging) => debugging,
            Err(error) => return Ok(failed(&error)),
        };
        let stage = unpacked.prepare_run_environment(&replay_run_options(false, arguments.timeout))?;
        let debugged = replay::debug(&debugging, &stage, &manifest.setup, &manifest.client);
        return Ok(debugged.unwrap_or_else(|error| failed(&error)));
    }
    let replayed = bundle::replay_bundle(&unpacked, || UnpackedBundle::open(file), &options);
    if let Ok(replayed) = &replayed {
        replay::print_output(&replayed.run);
        anstream::eprintln!("deadheat: {id}: {}", end_of_run(&replayed.run));
        if replayed.is_reproduced {
            match manifest.expected.schedule_hash {
                Some(hash) => anstream::eprintln!("deadheat: repeated exactly, the same schedule (hash {hash:016x})"),
                None => anstream::eprintln!("deadheat: {id}: both threads were paused at the accesses again"),
            }
            return Ok(ExitCode::SUCCESS);
        }
    }
    for library in unpacked.mismatched_system_libraries() {
        anstream::eprintln!(
            "deadheat: note: {} is missing here or differs from the recording machine's",
            escape_control_characters(library)
        );
    }
    replayed?;
    anstream::eprintln!(
        "deadheat: error: this run was not the recorded execution. Use the same system libraries, and provide the files \
         that the program opens by absolute paths of its own. A bug that corrupts memory may also end differently in a \
         container, where the addresses differ"
    );
    Ok(ExitCode::from(exit::FAILED))
}
