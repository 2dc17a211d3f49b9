//! The text of a test, with the candidates for each line that the compiler has not rejected yet.

use crate::cargo::CompileError;
use std::collections::{BTreeMap, VecDeque};

const SORTED: &str = "
/// The items in an order that does not depend on hashes or addresses.
fn sorted(items: impl Iterator<Item = impl std::fmt::Debug>) -> Vec<String> {
    let mut items: Vec<_> = items.map(|item| format!(\"{:?}\", item)).collect();
    items.sort();
    items
}
";

pub struct Draft {
    /// The name of the test function.
    pub name: String,
    pub type_path: String,
    /// The crate name of `deadheat-api`.
    pub api: String,
    /// The call that begins the test.
    pub head: String,
    pub entries: Vec<Entry>,
}

enum Form {
    Line(String),
    /// A call whose last argument is a closure that lists more operations.
    Group {
        opening: String,
        variable: String,
        entries: Vec<Entry>,
    },
}

/// One call in the chain.
pub struct Entry {
    name: String,
    /// The first is in use. If none is left, the entry is a comment.
    forms: VecDeque<Form>,
    /// Why it is a comment, or why its first form was rejected.
    reason: Option<String>,
    /// The first form, after it was rejected.
    attempt: Option<String>,
    /// A line that refers to the operation, and so is left out with it.
    exemption: Option<String>,
}

impl Entry {
    fn new(name: &str, forms: VecDeque<Form>) -> Entry {
        Entry {
            name: name.into(),
            forms,
            reason: None,
            attempt: None,
            exemption: None,
        }
    }

    pub fn line(name: &str, candidates: Vec<String>) -> Entry {
        Entry::new(name, candidates.into_iter().map(Form::Line).collect())
    }

    pub fn group(name: &str, opening: String, variable: &str, entries: Vec<Entry>) -> Entry {
        let group = Form::Group {
            opening,
            variable: variable.into(),
            entries,
        };
        Entry::new(name, [group].into())
    }

    pub fn left_out(name: &str, reason: String) -> Entry {
        Entry {
            reason: Some(reason),
            ..Entry::new(name, VecDeque::new())
        }
    }

    pub fn followed_by(mut self, exemption: String) -> Entry {
        self.exemption = Some(exemption);
        self
    }

    /// Falls back on the candidates of `other`.
    pub fn or(mut self, other: Entry) -> Entry {
        self.forms.extend(other.forms);
        self
    }

    /// Whether only the last resort is left, which discards the result.
    pub fn has_no_result(&self) -> bool {
        self.forms.len() == 1
    }

    fn reject(&mut self, position: &[usize], message: &str) {
        match (position, self.forms.front_mut()) {
            ([index, rest @ ..], Some(Form::Group { entries, .. })) => entries[*index].reject(rest, message),
            ([], _) => {
                self.reason
                    .get_or_insert_with(|| format!("it does not compile: {message}"));
                if let Some(Form::Line(line)) = self.forms.pop_front() {
                    self.attempt.get_or_insert(line);
                }
            }
            _ => {}
        }
    }
}

#[derive(Default)]
pub struct Rendered {
    pub text: String,
    /// For each line, the indices that lead to its entry. They are empty for a line outside the entries.
    positions: Vec<Vec<usize>>,
}

impl Rendered {
    fn push(&mut self, indent: usize, line: &str, position: &[usize]) {
        self.text += &format!("{}{line}\n", "    ".repeat(indent));
        self.positions.push(position.into());
    }

    fn push_entries(&mut self, entries: &[Entry], parent: &[usize]) {
        let indent = 2 + 2 * parent.len();
        let mut left_out = BTreeMap::<_, Vec<_>>::new();
        for entry in entries
            .iter()
            .filter(|entry| entry.forms.is_empty() && entry.attempt.is_none())
        {
            left_out
                .entry(entry.reason.as_deref().unwrap_or_default())
                .or_default()
                .push(&*entry.name);
        }
        let comments = |rendered: &mut Rendered| {
            for (reason, names) in &left_out {
                for names in names.chunks(4) {
                    rendered.push(
                        indent,
                        &format!("// Left out, as {reason}: {}", names.join(", ")),
                        parent,
                    );
                }
            }
            for entry in entries.iter().filter(|entry| entry.forms.is_empty()) {
                if let (Some(reason), Some(attempt)) = (&entry.reason, &entry.attempt) {
                    rendered.push(indent, &format!("// Left out, as {reason}"), parent);
                    rendered.push(indent, &format!("// {attempt}"), parent);
                }
            }
        };
        // Rustfmt indents a comment with the chain only if a call follows it.
        if !parent.is_empty() {
            comments(self);
        }
        for (index, entry) in entries.iter().enumerate() {
            let position = [parent, &[index]].concat();
            match entry.forms.front() {
                None => continue,
                Some(Form::Line(line)) => self.push(indent, line, &position),
                Some(Form::Group {
                    opening,
                    variable,
                    entries,
                }) => {
                    self.push(indent, &format!("{opening}|{variable}| {{"), &position);
                    self.push(indent + 1, variable, &position);
                    self.push_entries(entries, &position);
                    self.push(indent, "})", &position);
                }
            }
            if let Some(exemption) = &entry.exemption {
                self.push(indent, exemption, &position);
            }
        }
        if parent.is_empty() {
            comments(self);
        }
    }
}

fn counts(entries: &[Entry], is_end: bool) -> (usize, usize) {
    let count = |entry: &Entry| match entry.forms.front() {
        None => (0, 1),
        Some(Form::Line(_)) => (1, 0),
        Some(Form::Group { entries, .. }) => {
            let (operations, left_out) = counts(entries, false);
            (operations + usize::from(!is_end), left_out)
        }
    };
    entries
        .iter()
        .map(count)
        .fold((0, 0), |sum, each| (sum.0 + each.0, sum.1 + each.1))
}

impl Draft {
    pub fn render(&self) -> Rendered {
        let mut body = Rendered::default();
        body.push(1, &self.head, &[]);
        body.push_entries(&self.entries, &[]);
        body.push(2, ".run();", &[]);
        let uses = |word| {
            body.text
                .lines()
                .any(|line| !line.trim_start().starts_with("//") && line.contains(word))
        };
        let imports = if uses("Payload") { "{Payload, Test}" } else { "Test" };
        let Draft {
            name, type_path, api, ..
        } = self;
        let header = format!(
            "//! A generated test of `{type_path}`. Run it with `cargo deadheat test`.\n\
             //!\n\
             //! The fewer operations it has, the sooner each combination is tried. If a result need not agree\n\
             //! with a serial order of the calls, add `.ignore_result(\"NAME\")` before `.run()`.\n\n\
             use {api}::{imports};\n\n\
             #[test]\n\
             fn {name}_operations() {{\n"
        );
        let footer = if uses("sorted(") { SORTED } else { "" };
        let mut positions = vec![Vec::new(); header.lines().count()];
        let text = format!("{header}{}}}\n{footer}", body.text);
        positions.extend(body.positions);
        Rendered { text, positions }
    }

    /// Moves each entry with an error to its next candidate. Returns false if an error is in no entry.
    pub fn reject(&mut self, rendered: &Rendered, errors: &[CompileError]) -> bool {
        let mut rejected = BTreeMap::new();
        for error in errors {
            match rendered
                .positions
                .get(error.line.wrapping_sub(1))
                .and_then(|position| position.split_first())
            {
                Some(position) => _ = rejected.entry(position).or_insert(&error.message),
                None => return false,
            }
        }
        for ((index, rest), message) in rejected.into_iter().rev() {
            self.entries[*index].reject(rest, message);
        }
        true
    }

    /// The number of operations, and of methods that are left out.
    pub fn counts(&self) -> (usize, usize) {
        counts(&self.entries, self.head.starts_with("Test::pair"))
    }
}

/// `array_queue` for `ArrayQueue`, and `mpmc_queue` for `MPMCQueue`.
pub fn snake_case(name: &str) -> String {
    let (letters, mut text) = (name.chars().collect::<Vec<_>>(), String::new());
    for (index, letter) in letters.iter().enumerate() {
        let precedes_lowercase = letters.get(index + 1).is_some_and(|next| next.is_lowercase());
        if index > 0 && letter.is_uppercase() && (precedes_lowercase || !letters[index - 1].is_uppercase()) {
            text.push('_');
        }
        text.extend(letter.to_lowercase());
    }
    text
}
