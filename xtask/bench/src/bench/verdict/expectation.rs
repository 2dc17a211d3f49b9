//! Parses the expected result in a small program's first line, such as `// EXPECT race=1 deadlock=0; CPU 5; FLAGS -std=gnu11; SETTLED; a
//! description`.

/// A group of finding kinds that a program's `EXPECT` line can require or forbid, such as `race` or `deadlock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FindingCategory {
    /// Findings whose `kind` in the JSON report is one of these.
    Kinds(&'static [&'static str]),
    /// Any finding with the verdict `harmful`, which makes the program fail.
    Failure,
}

impl FindingCategory {
    fn from_name(name: &str) -> Option<FindingCategory> {
        Some(match name {
            "race" => FindingCategory::Kinds(&["data-race"]),
            "deadlock" => FindingCategory::Kinds(&["deadlock", "lost-wakeup", "hang"]),
            "atomicity" => FindingCategory::Kinds(&["atomicity-violation", "order-violation"]),
            "misuse" => FindingCategory::Kinds(&["sync-misuse"]),
            "crash" => FindingCategory::Kinds(&["crash"]),
            "failure" => FindingCategory::Failure,
            _ => return None,
        })
    }

    fn includes_finding(self, (kind, verdict): (&str, &str)) -> bool {
        match self {
            FindingCategory::Kinds(kinds) => kinds.contains(&kind),
            FindingCategory::Failure => verdict == "harmful",
        }
    }
}

/// The result that `deadheat hunt` must have for a small benchmark program, as the program's first line states.
#[derive(Debug, Default, PartialEq)]
pub struct ExpectedHuntResult {
    /// Classes of findings, each with whether the hunt must prove one (true) or must prove none (false).
    classes: Vec<(FindingCategory, bool)>,
    /// If set, the hunt must end by itself within this many CPU seconds.
    pub cpu: Option<f64>,
    /// Whether every run must end by itself, so that none is stopped at a limit and left inconclusive.
    pub forbids_inconclusive_runs: bool,
    /// Further options of the compiler.
    pub flags: Vec<String>,
}

impl ExpectedHuntResult {
    /// Parses the first line of a source file. Returns `None` if it states no expectation.
    pub fn parse_from_first_line(source: &str) -> Result<Option<ExpectedHuntResult>, String> {
        let Some((_, line)) = source.lines().next().and_then(|line| line.split_once("EXPECT ")) else {
            return Ok(None);
        };
        let mut expectation = ExpectedHuntResult::default();
        let mut parts = line.split(';').map(str::trim);
        for word in parts.next().unwrap_or_default().split_whitespace() {
            let class = match word.split_once('=') {
                Some((name, count @ ("0" | "1"))) => {
                    FindingCategory::from_name(name).map(|class| (class, count == "1"))
                }
                _ => None,
            };
            let class = class.ok_or_else(|| format!("`{word}` is not an expectation"))?;
            expectation.classes.push(class);
        }
        for part in parts {
            if let Some(seconds) = part.strip_prefix("CPU ") {
                expectation.cpu = Some(seconds.parse().map_err(|_| format!("`{part}` is not a CPU bound"))?);
            } else if let Some(flags) = part.strip_prefix("FLAGS ") {
                expectation.flags.extend(flags.split_whitespace().map(str::to_owned));
            } else if part == "SETTLED" {
                expectation.forbids_inconclusive_runs = true;
            }
        }
        Ok(Some(expectation))
    }

    /// Whether the proven findings, each given as a kind and a verdict, are as expected. If the expectation requires no category of
    /// finding, there must be no finding at all.
    pub fn is_met_by_findings(&self, findings: &[(&str, &str)]) -> bool {
        let found = |class: FindingCategory| findings.iter().any(|finding| class.includes_finding(*finding));
        match self.classes.iter().any(|(_, required)| *required) {
            true => self.classes.iter().all(|(class, required)| found(*class) == *required),
            false => findings.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> ExpectedHuntResult {
        ExpectedHuntResult::parse_from_first_line(line).unwrap().unwrap()
    }

    #[test]
    fn bounds_and_flags_are_read() {
        let expectation = parsed("// EXPECT race=1; CPU 5; FLAGS -std=gnu11 -O2; SETTLED; two threads; one race\n");
        assert_eq!(
            (expectation.cpu, expectation.forbids_inconclusive_runs),
            (Some(5.0), true)
        );
        assert_eq!(expectation.flags, ["-std=gnu11", "-O2"]);
        assert_eq!(
            ExpectedHuntResult::parse_from_first_line("int main() {}\n// EXPECT race=1"),
            Ok(None)
        );
        assert!(ExpectedHuntResult::parse_from_first_line("// EXPECT rice=1").is_err());
    }

    #[test]
    fn named_classes_must_match_and_others_are_free() {
        let expectation = parsed("// EXPECT race=1 deadlock=0");
        assert!(expectation.is_met_by_findings(&[("data-race", "real"), ("crash", "harmful")]));
        assert!(!expectation.is_met_by_findings(&[("data-race", "real"), ("lost-wakeup", "harmful")]));
        assert!(!expectation.is_met_by_findings(&[]));
    }

    #[test]
    fn only_zeros_forbid_every_finding() {
        let expectation = parsed("// EXPECT race=0");
        assert!(expectation.is_met_by_findings(&[]));
        assert!(!expectation.is_met_by_findings(&[("sync-misuse", "real")]));
    }
}
