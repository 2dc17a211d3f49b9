//! The source text of a generated test while it is being written. Each line has alternatives, which are tried until one compiles.

use crate::cargo::CompileError;
use crate::omission::Object;
use crate::signature::Key;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const SORTED: &str = "
/// The items in an order that does not depend on hashes or addresses.
fn sorted(items: impl Iterator<Item = impl std::fmt::Debug>) -> Vec<String> {
    let mut items: Vec<_> = items.map(|item| format!(\"{:?}\", item)).collect();
    items.sort();
    items
}
";

const TIMEOUT: &str = "
/// How long a call with a timeout or a deadline waits.
const TIMEOUT: std::time::Duration = std::time::Duration::from_millis(1);
";

/// A comment with a list of names is continued on a new line beyond this many characters.
const COMMENT_WIDTH: usize = 100;

pub struct Draft {
    /// The name of the test function.
    pub name: String,
    pub type_path: String,
    /// The crate name of `deadheat-api`.
    pub api: String,
    /// The source text of the call that begins the test's builder chain: `Test::new(..)` or `Test::pair(..)`.
    pub head: String,
    /// The type of the object that all threads share, if there is one. Its methods are the top-level entries.
    pub shared: Option<Key>,
    pub entries: Vec<Entry>,
}

enum Form {
    Line(String),
    /// A call whose last argument is a closure that lists more operations.
    Group {
        opening: String,
        variable: String,
        /// The type whose methods the group's `entries` call.
        of_type: Option<Key>,
        entries: Vec<Entry>,
    },
}

/// One call in the test's builder chain, such as `.op(..)`, with its alternative spellings.
pub struct Entry {
    name: String,
    /// The alternatives that the compiler has not rejected. The first is in use. If none is left, the entry is written as a comment.
    forms: VecDeque<Form>,
    /// Why the entry is written as a comment, or why the compiler rejected its first form.
    reason: Option<String>,
    /// The first line of this entry that the compiler rejected. It is shown as a comment if no form compiles.
    attempt: Option<String>,
    /// The objects that the call returns. A comment names their methods, unless a group lists them.
    returned: Vec<Object>,
    is_constructor: bool,
}

impl Entry {
    fn new(name: &str, forms: VecDeque<Form>) -> Entry {
        Entry {
            name: name.into(),
            forms,
            reason: None,
            attempt: None,
            returned: Vec::new(),
            is_constructor: false,
        }
    }

    pub fn line(name: &str, candidates: Vec<String>) -> Entry {
        Entry::new(name, candidates.into_iter().map(Form::Line).collect())
    }

    pub fn constructor(name: &str, function: &str) -> Entry {
        Entry {
            is_constructor: true,
            ..Entry::line(name, vec![format!(".constructor({name:?}, {function})")])
        }
    }

    pub fn group(name: &str, opening: String, variable: &str, of_type: Option<Key>, entries: Vec<Entry>) -> Entry {
        let group = Form::Group {
            opening,
            variable: variable.into(),
            of_type,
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

    pub fn returning(mut self, objects: Vec<Object>) -> Entry {
        self.returned = objects;
        self
    }

    /// Appends the forms of `other`, to be tried if the compiler rejects all forms of this entry.
    pub fn or(mut self, other: Entry) -> Entry {
        self.forms.extend(other.forms);
        self
    }

    /// Whether the entry has only its last fallback form left, which discards the result of the call.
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
    /// For each line of `text`, the path of indices through nested groups to its entry. It is empty for a line that is in no entry.
    positions: Vec<Vec<usize>>,
}

impl Rendered {
    fn push(&mut self, indent: usize, line: &str, position: &[usize]) {
        self.text += &format!("{}{line}\n", "    ".repeat(indent));
        self.positions.push(position.into());
    }

    fn push_names(&mut self, indent: usize, heading: &str, names: &[impl AsRef<str>], position: &[usize]) {
        let mut line = format!("// {heading}:");
        for (index, name) in names.iter().map(AsRef::as_ref).enumerate() {
            if index > 0 {
                line.push(',');
                if line.len() + name.len() > COMMENT_WIDTH {
                    self.push(indent, &line, position);
                    line = "//    ".into();
                }
            }
            line = format!("{line} {name}");
        }
        self.push(indent, &line, position);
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
                rendered.push_names(indent, &format!("Left out, as {reason}"), names, parent);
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
                    ..
                }) => {
                    self.push(indent, &format!("{opening}|{variable}| {{"), &position);
                    self.push(indent + 1, variable, &position);
                    self.push_entries(entries, &position);
                    self.push(indent, "})", &position);
                }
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
        Some(Form::Line(_)) => (usize::from(!entry.is_constructor), 0),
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

/// Collects the objects that the entries in use return, and the types whose methods they list.
fn collect_objects<'a>(entries: &'a [Entry], returned: &mut Vec<&'a Object>, listed: &mut BTreeSet<&'a Key>) {
    for entry in entries.iter().filter(|entry| !entry.forms.is_empty()) {
        returned.extend(&entry.returned);
        if let Some(Form::Group { of_type, entries, .. }) = entry.forms.front() {
            listed.extend(of_type);
            collect_objects(entries, returned, listed);
        }
    }
}

impl Draft {
    /// The objects that operations return and whose methods no group lists, without duplicates.
    fn unlisted_objects(&self) -> Vec<&Object> {
        let (mut returned, mut listed) = (Vec::new(), self.shared.iter().collect());
        collect_objects(&self.entries, &mut returned, &mut listed);
        returned.retain(|object| listed.insert(&object.key));
        returned
    }

    pub fn render(&self) -> Rendered {
        let mut body = Rendered::default();
        body.push(1, &self.head, &[]);
        body.push_entries(&self.entries, &[]);
        for Object { name, methods, .. } in self.unlisted_objects() {
            body.push_names(2, &format!("Not called on a returned `{name}`"), methods, &[]);
        }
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
        let definitions = [("TIMEOUT", TIMEOUT), ("sorted(", SORTED)].into_iter();
        let footer: String = definitions
            .filter_map(|(word, text)| uses(word).then_some(text))
            .collect();
        let mut positions = vec![Vec::new(); header.lines().count()];
        let text = format!("{header}{}}}\n{footer}", body.text);
        positions.extend(body.positions);
        Rendered { text, positions }
    }

    /// Switches each entry that has a compile error to its next alternative. Returns false if an error lies outside all entries.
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

/// Converts a type name to snake case: `ArrayQueue` becomes `array_queue`, and `MPMCQueue` becomes `mpmc_queue`.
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
