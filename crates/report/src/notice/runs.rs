//! Notices about single runs that behaved suspiciously, but did not become findings.

use crate::finding::{Frame, Waiting};
use crate::words::failure;
use deadheat_model::Harm;
use std::fmt;

/// A run that behaved suspiciously but did not become a finding, with what is needed to replay it.
#[derive(Clone, Debug, PartialEq)]
pub struct OddRun {
    /// The suspicious behaviour of the run.
    pub oddity: Oddity,
    /// The token with which `deadheat replay` repeats the run.
    pub token: String,
    /// The program's command line.
    pub command: String,
}

/// The suspicious behaviour of a run that did not become a finding.
#[derive(Clone, Debug, PartialEq)]
pub enum Oddity {
    /// A failure that did not repeat, or could not be attributed to the schedule, with its stack.
    UnprovenFailure(Harm, Vec<Frame>),
    /// The run did not end, although runs under the default schedule do. The list says where its threads were last seen.
    Endless(Vec<Waiting>),
    /// The kernel or another process killed the run, and also its repetition.
    Killed,
    /// The run failed in another way than the reported findings do.
    FurtherFailure(Harm),
    /// The run passed, but differs from the run under the default schedule in the way that the text describes.
    Output(String),
}

/// The most frames that a notice names.
const MAX_FRAMES_IN_NOTICE: usize = 4;

/// The innermost frames of the user's code, as a part of a sentence.
fn describe_user_frames(stack: &[Frame]) -> String {
    let own = stack.iter().filter(|frame| frame.line > 0 && !frame.of_system());
    let frames = Vec::from_iter(
        own.take(MAX_FRAMES_IN_NOTICE)
            .map(|frame| format!("{} at {}", frame.bare_function_name(), frame.place())),
    );
    match frames.is_empty() {
        true => String::new(),
        false => format!(" in {}", frames.join(", called by ")),
    }
}

impl fmt::Display for OddRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: deadheat replay {} -- {}", self.oddity, self.token, self.command)
    }
}

impl fmt::Display for Oddity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Oddity::UnprovenFailure(harm, stack) => write!(
                f,
                "a run failed ({}){}, but it was not proven that its schedule is the cause",
                failure(harm),
                describe_user_frames(stack)
            ),
            Oddity::Endless(threads) => {
                let describe =
                    |waiting: &Waiting| format!("; {} was{}", waiting.thread.label(), describe_user_frames(&waiting.stack));
                let threads = threads.iter().filter(|waiting| !describe_user_frames(&waiting.stack).is_empty());
                let threads = String::from_iter(threads.map(describe));
                write!(
                    f,
                    "a run did not end, although the default schedule does, and no hang was proven{threads}"
                )
            }
            Oddity::Killed => f.write_str(
                "a run was killed (SIGKILL) under one schedule, by another process or because it reached a limit of memory",
            ),
            Oddity::FurtherFailure(harm) => write!(
                f,
                "a run failed in another way ({}), which a finding may cause too",
                failure(harm)
            ),
            Oddity::Output(difference) => write!(
                f,
                "a script judges this program's output or exit status, which was not checked. In one run, {difference}"
            ),
        }
    }
}
