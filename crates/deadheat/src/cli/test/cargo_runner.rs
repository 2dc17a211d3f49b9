//! The runner that cargo's configuration names for test executables.
//!
//! deadheat must start each test executable itself. So the runner is run once for each executable, with a stand-in that records the
//! environment, directory and arguments that the runner gives it.

use crate::driver::rust::cargo::{Cargo, before_dashes};
use deadheat_campaign::confirm::Program;
use deadheat_campaign::input::shell_word;
use deadheat_campaign::suite::inputs::list;
use std::error::Error;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The runner that cargo's configuration names: a command through which cargo starts test executables.
pub struct CargoTestRunner {
    program: String,
    arguments: Vec<String>,
}

impl CargoTestRunner {
    /// Finds the configured runner, if any, by asking cargo, which alone knows all its sources of configuration.
    /// A verbose `cargo test --no-run` prints each command that it would run.
    pub fn find_configured_runner(
        cargo: &Cargo,
        arguments: &[OsString],
    ) -> Result<Option<CargoTestRunner>, Box<dyn Error>> {
        let mut query: Vec<OsString> = ["--no-run", "--verbose", "--color=never"].map(Into::into).into();
        query.extend(without_output_options(before_dashes(arguments)));
        let output = cargo.command("test", &query, None)?.stdin(Stdio::null()).output()?;
        let messages = String::from_utf8_lossy(&output.stderr);
        if !output.status.success() {
            return Err(format!("cargo does not say how it runs the tests: {}", messages.trim()).into());
        }
        let command = |line: &str| list::parse(line.trim().strip_prefix("Executable `")?.strip_suffix('`')?).ok();
        let lines = messages.lines().rev().find_map(command).into_iter().flatten();
        let words: Vec<String> = lines.flat_map(|line| line.arguments).collect();
        // The executable is followed by the filter, if there is one.
        let is_executable = |word: &String| Path::new(word).starts_with(cargo.target()) && Path::new(word).is_file();
        let runner = &words[..words.iter().rposition(is_executable).unwrap_or(0)];
        Ok(runner.split_first().map(|(program, arguments)| CargoTestRunner {
            program: program.clone(),
            arguments: arguments.to_vec(),
        }))
    }

    /// The runner's command line, quoted for a shell.
    pub fn quoted_command_line(&self) -> String {
        let words = [&self.program].into_iter().chain(&self.arguments);
        let words: Vec<String> = words.map(|word| shell_word(word.as_bytes())).collect();
        words.join(" ")
    }

    /// Whether the runner is just `env`, and so can do nothing but set the environment and the directory.
    pub fn is_plain_env_command(&self) -> bool {
        Path::new(&self.program).ends_with("env") && self.arguments.iter().all(|word| word.contains('='))
    }

    /// Runs the runner as cargo would for this executable. If it starts the executable, `recorder` runs instead, with
    /// the executable and its arguments.
    pub fn record_how_runner_starts_test(&self, test: &Program, recorder: &[OsString]) -> std::io::Result<()> {
        // It lies beside the executable, because a runner may look for files there.
        let mut builder = tempfile::Builder::new();
        builder.permissions(PermissionsExt::from_mode(0o755));
        builder.prefix(test.file.file_name().unwrap_or_default());
        let mut stand_in = builder.tempfile_in(test.file.parent().unwrap_or(&test.directory))?;
        stand_in.write_all(b"#!/bin/sh\nexec")?;
        for word in recorder.iter().chain([&test.name]) {
            let parts: Vec<&[u8]> = word.as_bytes().split(|byte| *byte == b'\'').collect();
            stand_in.write_all(&[b" '", &parts.join(&br"'\''"[..])[..], b"'"].concat())?;
        }
        stand_in.write_all(b" \"$@\"\n")?;
        let stand_in = stand_in.into_temp_path();
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).arg(&stand_in).args(&test.args);
        command.env_clear().envs(test.environment.iter().cloned());
        command.current_dir(&test.directory);
        command.stdin(Stdio::null()).stdout(std::io::stderr()).status()?;
        Ok(())
    }
}

/// The arguments without those that change what cargo prints.
fn without_output_options(arguments: &[OsString]) -> Vec<OsString> {
    let mut kept = Vec::new();
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        let is_verbose = text.starts_with("-v") && text[1..].bytes().all(|byte| byte == b'v');
        match text.split('=').next().unwrap_or_default() {
            "--color" | "--message-format" if !text.contains('=') => drop(words.next()),
            "--color" | "--message-format" | "--verbose" | "--quiet" | "-q" => {}
            _ if is_verbose => {}
            _ => kept.push(word.clone()),
        }
    }
    kept
}
