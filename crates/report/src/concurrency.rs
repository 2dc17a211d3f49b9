//! Concurrency coverage: which lines ran beside another thread, and which locks and atomics were contended.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// The lines that access shared memory or synchronise, by the paths of their files.
pub type Files = BTreeMap<String, BTreeMap<u32, Line>>;

/// What the measured runs did at one line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// The runs in which it ran while another thread existed.
    pub concurrent: u32,
    /// If it locks or uses an atomic: the runs in which another thread used that object too.
    pub contended: Option<u32>,
}

/// The coverage of some tests or inputs, with one run each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Concurrency {
    /// The runs that were measured.
    pub measured: u32,
    /// Those that were stopped, and are missing here.
    pub stopped: u32,
    /// The lines that they reached.
    pub reached: Files,
    /// All lines of each program, with no runs counted. The tests of one program share theirs.
    pub programs: Vec<Arc<Files>>,
}

fn add(sum: &mut Files, more: &Files) {
    for (file, lines) in more {
        let known = sum.entry(file.clone()).or_default();
        for (number, line) in lines {
            let known = known.entry(*number).or_default();
            known.concurrent += line.concurrent;
            known.contended = known.contended.into_iter().chain(line.contended).reduce(|a, b| a + b);
        }
    }
}

impl Concurrency {
    /// Adds the coverage of further runs.
    pub fn take_in(&mut self, more: Concurrency) {
        self.measured += more.measured;
        self.stopped += more.stopped;
        add(&mut self.reached, &more.reached);
        for program in more.programs {
            if !self.programs.contains(&program) {
                self.programs.push(program);
            }
        }
    }

    /// All lines, reached or not.
    pub fn files(&self) -> Files {
        let mut files = self.reached.clone();
        self.programs.iter().for_each(|program| add(&mut files, program));
        files
    }

    /// As an LCOV tracefile. A line's count is `concurrent`, and that of its one branch is `contended`.
    pub fn lcov(&self) -> String {
        let mut out = String::new();
        // LCOV has no escapes.
        for (file, lines) in self.files().iter().filter(|(file, _)| !file.contains(['\n', '\r'])) {
            let _ = writeln!(out, "TN:\nSF:{file}");
            let branches = || {
                lines
                    .iter()
                    .filter_map(|(number, line)| Some((number, line.contended?)))
            };
            for (number, contended) in branches() {
                let _ = writeln!(out, "BRDA:{number},0,0,{contended}");
            }
            let taken = branches().filter(|(_, contended)| *contended > 0).count();
            let _ = writeln!(out, "BRF:{}\nBRH:{taken}", branches().count());
            for (number, line) in lines {
                let _ = writeln!(out, "DA:{number},{}", line.concurrent);
            }
            let hit = lines.values().filter(|line| line.concurrent > 0).count();
            let _ = writeln!(out, "LF:{}\nLH:{hit}\nend_of_record", lines.len());
        }
        out
    }
}
