//! Suppressions in ThreadSanitizer's format: which findings a user does not want to see.
//!
//! A line is `type:template`, and `#` starts a comment. As in ThreadSanitizer (`sanitizer_suppressions.cpp`, `IsSuppressed`
//! in `tsan_rtl_report.cpp`) a finding is suppressed by the first line of its type that matches one of its names. There are
//! further types for what ThreadSanitizer does not report. Each distinct name is looked up once, in an index.

mod ignorelist;
mod names;
mod template;
mod tsan_options;

pub use tsan_options::TsanOptions;

use crate::finding::Finding;
use crate::notice::Notice;
use crate::source::Sources;
use crate::text_file::{self, TextFileError};
use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The maximum number of suppressions in one file.
pub const MAX_RULES: usize = 100_000;
/// Unused suppressions that are named; the others are counted.
const MAX_UNUSED_NAMED: usize = 20;
/// An error quotes at most this many characters of a line.
const MAX_QUOTED: usize = 80;

/// What a rule suppresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Race,
    RaceTop,
    Mutex,
    Thread,
    Deadlock,
    Signal,
    CalledFromLibrary,
    Atomicity,
    Order,
    Crash,
    Hang,
    /// `fun:` of an ignorelist.
    IgnoredFunction,
    /// `src:` of an ignorelist.
    IgnoredSource,
    /// An option of `TSAN_OPTIONS` that turns a kind of report off.
    Option,
}

/// The types of a suppression file, in the order in which an error lists them.
const TYPES: [(&str, Type); 11] = [
    ("race", Type::Race),
    ("race_top", Type::RaceTop),
    ("mutex", Type::Mutex),
    ("thread", Type::Thread),
    ("deadlock", Type::Deadlock),
    ("signal", Type::Signal),
    ("called_from_lib", Type::CalledFromLibrary),
    ("atomicity", Type::Atomicity),
    ("order", Type::Order),
    ("crash", Type::Crash),
    ("hang", Type::Hang),
];

#[derive(Debug, PartialEq, Eq)]
struct Rule {
    of: Type,
    template: String,
    /// The rule as the user wrote it.
    text: String,
    /// From 1; 0 if unknown.
    line: usize,
    /// A match cancels the earlier ones, as `=sanitize` does in an ignorelist.
    is_exception: bool,
}

/// The rules of one file, or of one list in a program.
#[derive(Debug)]
struct List {
    file: PathBuf,
    rules: Vec<Rule>,
    index: template::Index,
    /// A list in a program is shared by its tests and by other tools, so its unused rules are not reported.
    is_embedded: bool,
    memo: Mutex<Memo>,
}

#[derive(Debug, Default)]
struct Memo {
    /// The rules whose templates match each name seen so far.
    by_name: HashMap<String, Vec<usize>>,
    /// The rules that have matched a finding.
    used: BTreeSet<usize>,
    sources: Sources,
}

/// The suppressions of some files and programs. Clones share the record of which rules were used.
#[derive(Clone, Debug, Default)]
pub struct Suppressions {
    lists: Vec<Arc<List>>,
}

/// Why suppressions cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SuppressionError {
    /// The file cannot be read.
    #[error("suppressions {0}")]
    Read(#[from] TextFileError),
    /// A line is not a suppression, or is one too many.
    #[error("{file}:{line}: {what}")]
    Line {
        /// The file.
        file: PathBuf,
        /// The line, from 1.
        line: usize,
        /// What is wrong, and what would be right.
        what: String,
    },
}

impl Suppressions {
    /// Reads a file.
    pub fn read(file: &Path) -> Result<Suppressions, SuppressionError> {
        Suppressions::parse(file, &text_file::read(file, text_file::LIST_LIMIT)?)
    }

    /// Parses the text of a file. `file` is only its name in messages.
    pub fn parse(file: &Path, text: &str) -> Result<Suppressions, SuppressionError> {
        Ok(Suppressions::of(file, rules(file, text)?, false))
    }

    /// Parses what a program's `__tsan_default_suppressions` returns.
    pub fn of_program(text: &str) -> Result<Suppressions, SuppressionError> {
        let name = Path::new("__tsan_default_suppressions");
        Ok(Suppressions::of(name, rules(name, text)?, true))
    }

    /// The findings whose reports ThreadSanitizer's options turn off.
    pub fn of_options(options: &TsanOptions) -> Suppressions {
        let off = names::REPORT_OPTIONS.into_iter().filter(|name| options.is_off(name));
        let rules = off.map(|name| Rule {
            of: Type::Option,
            template: format!("^{name}$"),
            text: format!("{name}=0"),
            line: 0,
            is_exception: false,
        });
        Suppressions::of(Path::new("ThreadSanitizer's options"), rules.collect(), true)
    }

    /// The races that a `-fsanitize-ignorelist` file hides, for objects of earlier releases, which only recorded the file.
    pub fn of_ignorelist(text: &str) -> Suppressions {
        Suppressions::of(Path::new("-fsanitize-ignorelist"), ignorelist::rules(text), true)
    }

    fn of(file: &Path, rules: Vec<Rule>, is_embedded: bool) -> Suppressions {
        let mut index = template::Index::default();
        for (number, rule) in rules.iter().enumerate() {
            index.insert(&rule.template, number);
        }
        let list = (!rules.is_empty()).then(|| List {
            file: file.into(),
            rules,
            index,
            is_embedded,
            memo: Mutex::default(),
        });
        Suppressions {
            lists: list.map(Arc::new).into_iter().collect(),
        }
    }

    /// Appends the lists of `more` that this does not have yet.
    pub fn extend(&mut self, more: &Suppressions) {
        for list in &more.lists {
            let is_same = |own: &Arc<List>| Arc::ptr_eq(own, list) || own.is_embedded && own.rules == list.rules;
            if !self.lists.iter().any(is_same) {
                self.lists.push(list.clone());
            }
        }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// The rules as they were written.
    pub fn rules(&self) -> impl Iterator<Item = &str> {
        self.lists.iter().flat_map(|list| &list.rules).map(|rule| rule.text.as_str())
    }

    /// The first rule that suppresses a finding, as `type:template (file:line)`. All that match count as used.
    pub fn suppresses(&self, finding: &Finding) -> Option<String> {
        let rules: Vec<String> = self.lists.iter().filter_map(|list| list.suppresses(finding)).collect();
        rules.into_iter().next()
    }

    /// Notices for the rules of files that have matched nothing so far.
    pub fn unused(&self) -> Vec<Notice> {
        let files = || self.lists.iter().filter(|list| !list.is_embedded);
        // Tests may each have read the same file.
        let mut used: HashMap<&Path, BTreeSet<usize>> = HashMap::new();
        for list in files() {
            used.entry(&list.file).or_default().extend(&list.memo().used);
        }
        let mut unused = Vec::new();
        for list in files() {
            if let Some(used) = used.remove(list.file.as_path()) {
                let numbers = (0..list.rules.len()).filter(|number| !used.contains(number));
                unused.extend(numbers.map(|number| (list, number)));
            }
        }
        let named = unused.iter().take(MAX_UNUSED_NAMED);
        let named = named.map(|(list, number)| Notice::UnusedSuppression(list.describe(*number)));
        let more = unused.len().saturating_sub(MAX_UNUSED_NAMED);
        named
            .chain((more > 0).then_some(Notice::MoreUnusedSuppressions(more)))
            .collect()
    }
}

impl PartialEq for Suppressions {
    fn eq(&self, other: &Suppressions) -> bool {
        self.lists
            .iter()
            .map(|list| &list.rules)
            .eq(other.lists.iter().map(|list| &list.rules))
    }
}

impl List {
    fn memo(&self) -> MutexGuard<'_, Memo> {
        self.memo.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn suppresses(&self, finding: &Finding) -> Option<String> {
        let mut memo = self.memo();
        let mut matched = BTreeSet::new();
        for (types, names) in names::of(finding, &mut memo.sources) {
            let mut own = BTreeSet::new();
            for name in names {
                let numbers = memo.by_name.entry(name).or_insert_with_key(|name| self.matching(name));
                own.extend(numbers.iter().filter(|number| types.contains(&self.rules[**number].of)));
            }
            let exception = own
                .iter()
                .copied()
                .rfind(|number: &usize| self.rules[*number].is_exception);
            matched.extend(own.into_iter().filter(|number| Some(*number) > exception));
        }
        memo.used.extend(&matched);
        matched.first().map(|number| self.describe(*number))
    }

    fn matching(&self, name: &str) -> Vec<usize> {
        let candidates = self.index.candidates(name).into_iter();
        candidates
            .filter(|number| template::matches(&self.rules[*number].template, name))
            .collect()
    }

    fn describe(&self, number: usize) -> String {
        match &self.rules[number] {
            Rule { text, line: 0, .. } => format!("{text} ({})", self.file.display()),
            Rule { text, line, .. } => format!("{text} ({}:{line})", self.file.display()),
        }
    }
}

fn rules(file: &Path, text: &str) -> Result<Vec<Rule>, SuppressionError> {
    let mut rules = Vec::new();
    for (line, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let rule = match rules.len() {
            MAX_RULES => Err(format!(
                "more than the limit of {MAX_RULES} suppressions; combine them with `*`, or accept known findings with --baseline"
            )),
            _ => rule(text, line),
        };
        rules.push(rule.map_err(|what| SuppressionError::Line {
            file: file.into(),
            line,
            what,
        })?);
    }
    Ok(rules)
}

fn rule(text: &str, line: usize) -> Result<Rule, String> {
    let quoted = |text: &str| {
        text.chars()
            .take(MAX_QUOTED)
            .flat_map(char::escape_debug)
            .collect::<String>()
    };
    // A `#` without a space before it belongs to a name, as in `{closure#0}`.
    let comment = text
        .match_indices('#')
        .find(|(at, _)| text[..*at].ends_with(char::is_whitespace));
    let code = comment.map_or(text, |(at, _)| &text[..at]);
    let Some((name, template)) = code.split_once(':') else {
        return Err(format!("`{}` is no suppression: write type:template", quoted(text)));
    };
    let (name, template) = (name.trim(), template.trim());
    let Some((_, of)) = TYPES.iter().find(|(known, _)| *known == name) else {
        let known = TYPES.map(|(name, _)| name).join(", ");
        return Err(format!("unknown type `{}`; types are {known}", quoted(name)));
    };
    if template.is_empty() {
        return Err(format!(
            "`{name}:` has no template, so it would hide everything; name a function, variable or file, or write `{name}:*`"
        ));
    }
    if template::matches_all_by_accident(template) {
        return Err(format!(
            "`{name}:{}` would hide everything; name a function, variable or file, or write `{name}:*`",
            quoted(template)
        ));
    }
    Ok(Rule {
        of: *of,
        template: names::normalised(template),
        text: format!("{name}:{template}"),
        line,
        is_exception: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<Rule>, String> {
        rules(Path::new("t.supp"), text).map_err(|error| error.to_string())
    }

    #[test]
    fn spaces_and_trailing_comments_are_not_part_of_a_template() {
        let rules = parse("# all\n\n  race: ^f$ \nrace_top :g\t# a counter\nrace:main::{closure#0}\n").unwrap();
        let templates: Vec<&str> = rules.iter().map(|rule| rule.template.as_str()).collect();
        assert_eq!(templates, ["^f$", "g", "main::{closure#0}"]);
    }

    #[test]
    fn a_wildcard_hides_everything_on_purpose() {
        assert_eq!(parse("race:*\nmutex:^*$\nrace:/usr/*\n").unwrap().len(), 3);
    }

    #[test]
    fn an_error_names_its_line() {
        let too_many = "race:f\n".repeat(MAX_RULES + 5);
        for (text, start) in [
            ("race:f\nleak:g\n", "t.supp:2: unknown type `leak`"),
            ("f\n", "t.supp:1: `f` is no suppression"),
            ("race: # later\n", "t.supp:1: `race:` has no template"),
            ("race:f\r\n\r\nrace:\r\n", "t.supp:3: `race:` has no template"),
            ("called_from_lib: \t", "t.supp:1: `called_from_lib:` has no template"),
            ("deadlock:^", "t.supp:1: `deadlock:^` would hide everything"),
            ("race:*$_0*", "t.supp:1: `race:*$_0*` would hide everything"),
            ("race:/*", "t.supp:1: `race:/*` would hide everything"),
            (&too_many, "t.supp:100001: more than the limit"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }
}
