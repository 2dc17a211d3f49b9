//! Which ways the program's branches went over all explored inputs: a table, and lcov's format.

use std::collections::BTreeMap;
use std::fmt::Write;

/// One branch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Branch {
    /// What the constraints of paths call it.
    pub site: u64,
    /// Source file, as the compiler named it; empty if there was no debug information.
    pub file: String,
    /// The function whose source it is.
    pub function: String,
    /// Line, 0 unknown.
    pub line: u32,
    /// Column.
    pub column: u32,
    /// Whether it was seen not taken, taken.
    pub seen: [bool; 2],
    /// Whether a side that was not seen is proven infeasible on every explored path.
    pub infeasible: [bool; 2],
}

impl Branch {
    /// What is known of a side, in a word.
    pub fn state(&self, side: usize) -> &'static str {
        match (self.seen[side], self.infeasible[side], self.seen.contains(&true)) {
            (true, _, _) => "covered",
            (_, true, _) => "infeasible",
            (_, _, true) => "unknown",
            _ => "not reached",
        }
    }
}

/// All branches of a program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// In the order of the flavour's rows.
    pub branches: Vec<Branch>,
}

impl Coverage {
    /// Takes in a run's hits, two for each row; whether one was new.
    pub fn see(&mut self, hits: &[u8]) -> bool {
        let mut new = false;
        for (branch, hits) in self.branches.iter_mut().zip(hits.chunks_exact(2)) {
            for (seen, hit) in branch.seen.iter_mut().zip(hits) {
                new |= *hit != 0 && !*seen;
                *seen |= *hit != 0;
            }
        }
        new
    }

    /// Whether one of a run's hits would be new.
    pub fn would_see(&self, hits: &[u8]) -> bool {
        let new = |(branch, hits): (&Branch, &[u8])| branch.seen.iter().zip(hits).any(|(seen, hit)| *hit != 0 && !seen);
        self.branches.iter().zip(hits.chunks_exact(2)).any(new)
    }

    /// Sides seen, and sides there are.
    pub fn sides(&self) -> (usize, usize) {
        let seen = self.branches.iter().flat_map(|b| b.seen).filter(|s| *s).count();
        (seen, 2 * self.branches.len())
    }

    /// Sides seen and sides there are, by file.
    pub(crate) fn by_file(&self) -> BTreeMap<&str, (usize, usize)> {
        let mut files: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for branch in &self.branches {
            let entry = files.entry(&branch.file).or_default();
            entry.0 += branch.seen.iter().filter(|s| **s).count();
            entry.1 += 2;
        }
        files
    }

    /// A file's branches that have a side which was not seen, by position.
    pub(crate) fn not_covered(&self, file: &str) -> Vec<&Branch> {
        let mut open: Vec<&Branch> = self.branches.iter().filter(|b| b.file == file).collect();
        open.retain(|b| b.seen.contains(&false));
        open.sort_by_key(|b| (b.line, b.column));
        open
    }

    /// A table for people.
    pub fn table(&self) -> String {
        let mut text = String::new();
        let mut line = |name: &str, (seen, all): (usize, usize)| {
            let part = 100.0 * seen as f64 / all.max(1) as f64;
            let _ = writeln!(text, "{seen:>7} of {all:>7} branch edges {part:>5.1} %  {name}");
        };
        let files = self.by_file();
        for (file, counts) in &files {
            line(if file.is_empty() { "(no source)" } else { file }, *counts);
        }
        line("all", self.sides());
        text
    }

    /// The format of lcov's tracefiles: branches, and the lines that have any. A branch that was never reached has `-`.
    pub fn lcov(&self) -> String {
        let mut text = String::from("TN:deadheat\n");
        let mut files: BTreeMap<&str, Vec<&Branch>> = BTreeMap::new();
        for branch in self.branches.iter().filter(|b| !b.file.is_empty() && b.line > 0) {
            files.entry(&branch.file).or_default().push(branch);
        }
        for (file, mut branches) in files {
            branches.sort_by_key(|b| (b.line, b.column));
            let _ = writeln!(text, "SF:{file}");
            let (mut found, mut hit) = (0, 0);
            for (block, branch) in branches.iter().enumerate() {
                let reached = branch.seen.contains(&true);
                for (side, seen) in branch.seen.iter().enumerate() {
                    found += 1;
                    hit += usize::from(*seen);
                    let taken = if reached {
                        u8::from(*seen).to_string()
                    } else {
                        "-".into()
                    };
                    let _ = writeln!(text, "BRDA:{},{block},{side},{taken}", branch.line);
                }
            }
            for line in branches.chunk_by(|a, b| a.line == b.line) {
                let reached = line.iter().any(|branch| branch.seen.contains(&true));
                let _ = writeln!(text, "DA:{},{}", line[0].line, u8::from(reached));
            }
            let _ = writeln!(text, "BRF:{found}\nBRH:{hit}\nend_of_record");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lcov_tells_unreached_from_untaken() {
        let branch = |line, seen| Branch {
            file: "a.c".into(),
            line,
            seen,
            ..Branch::default()
        };
        let coverage = Coverage {
            branches: vec![branch(9, [false, false]), branch(3, [true, false])],
        };
        let wanted = "TN:deadheat\nSF:a.c\nBRDA:3,0,0,1\nBRDA:3,0,1,0\nBRDA:9,1,0,-\nBRDA:9,1,1,-\nDA:3,1\nDA:9,0\nBRF:4\nBRH:1\nend_of_record\n";
        assert_eq!(coverage.lcov(), wanted);
        assert!(coverage.table().contains("1 of       4"), "{}", coverage.table());
    }
}
