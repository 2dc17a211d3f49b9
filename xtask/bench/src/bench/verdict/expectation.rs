//! Parses the expected result in a small program's first line, such as `// EXPECT race=1 deadlock=0; CPU 5; FLAGS -std=gnu11; SETTLED; a
//! description`.

/// A class of findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// Findings of these kinds.
    Kinds(&'static [&'static str]),
    /// Any finding with the verdict `harmful`, which makes the program fail.
    Failure,
}

impl Class {
    fn named(name: &str) -> Option<Class> {
        Some(match name {
            "race" => Class::Kinds(&["data-race"]),
            "deadlock" => Class::Kinds(&["deadlock", "lost-wakeup", "hang"]),
            "atomicity" => Class::Kinds(&["atomicity-violation", "order-violation"]),
            "misuse" => Class::Kinds(&["sync-misuse"]),
            "crash" => Class::Kinds(&["crash"]),
            "failure" => Class::Failure,
            _ => return None,
        })
    }

    fn contains(self, (kind, verdict): (&str, &str)) -> bool {
        match self {
            Class::Kinds(kinds) => kinds.contains(&kind),
            Class::Failure => verdict == "harmful",
        }
    }
}

/// The result that a hunt of a small program must have, as its first line states.
#[derive(Debug, Default, PartialEq)]
pub struct Expectation {
    /// Classes of findings, each with whether the hunt must prove one (true) or must prove none (false).
    classes: Vec<(Class, bool)>,
    /// If set, the hunt must end by itself within this many CPU seconds.
    pub cpu: Option<f64>,
    /// Whether the hunt must have no run that is stopped at a limit.
    pub settled: bool,
    /// Further options of the compiler.
    pub flags: Vec<String>,
}

impl Expectation {
    /// Parses the first line of a source file. Returns `None` if it states no expectation.
    pub fn parse(source: &str) -> Result<Option<Expectation>, String> {
        let Some((_, line)) = source.lines().next().and_then(|line| line.split_once("EXPECT ")) else {
            return Ok(None);
        };
        let mut expectation = Expectation::default();
        let mut parts = line.split(';').map(str::trim);
        for word in parts.next().unwrap_or_default().split_whitespace() {
            let class = match word.split_once('=') {
                Some((name, count @ ("0" | "1"))) => Class::named(name).map(|class| (class, count == "1")),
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
                expectation.settled = true;
            }
        }
        Ok(Some(expectation))
    }

    /// Whether the real findings, each a kind and a verdict, are as expected. If no class is required, there must be none.
    pub fn accepts(&self, findings: &[(&str, &str)]) -> bool {
        let found = |class: Class| findings.iter().any(|finding| class.contains(*finding));
        match self.classes.iter().any(|(_, required)| *required) {
            true => self.classes.iter().all(|(class, required)| found(*class) == *required),
            false => findings.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Expectation {
        Expectation::parse(line).unwrap().unwrap()
    }

    #[test]
    fn bounds_and_flags_are_read() {
        let expectation = parsed("// EXPECT race=1; CPU 5; FLAGS -std=gnu11 -O2; SETTLED; two threads; one race\n");
        assert_eq!((expectation.cpu, expectation.settled), (Some(5.0), true));
        assert_eq!(expectation.flags, ["-std=gnu11", "-O2"]);
        assert_eq!(Expectation::parse("int main() {}\n// EXPECT race=1"), Ok(None));
        assert!(Expectation::parse("// EXPECT rice=1").is_err());
    }

    #[test]
    fn named_classes_must_match_and_others_are_free() {
        let expectation = parsed("// EXPECT race=1 deadlock=0");
        assert!(expectation.accepts(&[("data-race", "real"), ("crash", "harmful")]));
        assert!(!expectation.accepts(&[("data-race", "real"), ("lost-wakeup", "harmful")]));
        assert!(!expectation.accepts(&[]));
    }

    #[test]
    fn only_zeros_forbid_every_finding() {
        let expectation = parsed("// EXPECT race=0");
        assert!(expectation.accepts(&[]));
        assert!(!expectation.accepts(&[("sync-misuse", "real")]));
    }
}
