//! The source text of a generated test while it is being written. Each line has alternatives, which are tried until one compiles.

use crate::cargo::CompileError;
use crate::omission::ReturnedObjectType;
use crate::signature::DefinitionPath;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const SORTED_HELPER_SOURCE: &str = "
/// The items in an order that does not depend on hashes or addresses.
fn sorted(items: impl Iterator<Item = impl std::fmt::Debug>) -> Vec<String> {
    let mut items: Vec<_> = items.map(|item| format!(\"{:?}\", item)).collect();
    items.sort();
    items
}
";

const TIMEOUT_CONST_SOURCE: &str = "
/// How long a call with a timeout or a deadline waits.
const TIMEOUT: std::time::Duration = std::time::Duration::from_millis(1);
";

/// A comment with a list of names is continued on a new line beyond this many characters.
const MAX_COMMENT_COLUMNS: usize = 100;

pub struct TestSourceDraft {
    /// The name of the test function.
    pub name: String,
    pub type_path: String,
    /// The crate name of `deadheat-api`.
    pub api: String,
    /// The source text of the call that begins the test's builder chain: `Test::new(..)` or `Test::pair(..)`.
    pub head: String,
    /// The type of the object that all threads of the test share, if there is one. The top-level `entries` call its methods.
    pub shared: Option<DefinitionPath>,
    pub entries: Vec<TestBuilderCall>,
}

enum BuilderCallAlternative {
    Line(String),
    /// A builder call whose last argument is a closure that lists nested operations, such as those on a lock's guard.
    Group {
        opening: String,
        variable: String,
        /// The type whose methods the group's `entries` call.
        of_type: Option<DefinitionPath>,
        entries: Vec<TestBuilderCall>,
    },
}

/// One call in the test's builder chain, such as `.op(..)`, with its alternative spellings.
pub struct TestBuilderCall {
    name: String,
    /// The alternative spellings that the compiler has not rejected. The first is in use. If none is left, the call is written as a
    /// comment.
    forms: VecDeque<BuilderCallAlternative>,
    /// Why this builder call is written as a comment, or why the compiler rejected its first spelling.
    reason: Option<String>,
    /// The first spelling of this builder call that the compiler rejected. It is shown as a comment if no spelling compiles.
    first_rejected_line: Option<String>,
    /// The objects that the call returns. A comment in the test names their methods, unless nested operations call them.
    returned: Vec<ReturnedObjectType>,
    is_constructor: bool,
}

impl TestBuilderCall {
    fn new(name: &str, forms: VecDeque<BuilderCallAlternative>) -> TestBuilderCall {
        TestBuilderCall {
            name: name.into(),
            forms,
            reason: None,
            first_rejected_line: None,
            returned: Vec::new(),
            is_constructor: false,
        }
    }

    pub fn from_candidate_lines(name: &str, candidates: Vec<String>) -> TestBuilderCall {
        TestBuilderCall::new(name, candidates.into_iter().map(BuilderCallAlternative::Line).collect())
    }

    pub fn for_constructor(name: &str, function: &str) -> TestBuilderCall {
        TestBuilderCall {
            is_constructor: true,
            ..TestBuilderCall::from_candidate_lines(name, vec![format!(".constructor({name:?}, {function})")])
        }
    }

    pub fn with_nested_operations(
        name: &str,
        opening: String,
        variable: &str,
        of_type: Option<DefinitionPath>,
        entries: Vec<TestBuilderCall>,
    ) -> TestBuilderCall {
        let group = BuilderCallAlternative::Group {
            opening,
            variable: variable.into(),
            of_type,
            entries,
        };
        TestBuilderCall::new(name, [group].into())
    }

    pub fn omitted_with_reason(name: &str, reason: String) -> TestBuilderCall {
        TestBuilderCall {
            reason: Some(reason),
            ..TestBuilderCall::new(name, VecDeque::new())
        }
    }

    pub fn with_returned_objects(mut self, objects: Vec<ReturnedObjectType>) -> TestBuilderCall {
        self.returned = objects;
        self
    }

    /// Appends the alternative spellings of `other`, to be tried if the compiler rejects all spellings of this call.
    pub fn with_fallback(mut self, other: TestBuilderCall) -> TestBuilderCall {
        self.forms.extend(other.forms);
        self
    }

    /// Whether only the last fallback spelling of this builder call is left, which discards the method's result.
    pub fn discards_call_result(&self) -> bool {
        self.forms.len() == 1
    }

    fn reject_uncompilable_alternative(&mut self, position: &[usize], message: &str) {
        match (position, self.forms.front_mut()) {
            ([index, rest @ ..], Some(BuilderCallAlternative::Group { entries, .. })) => {
                entries[*index].reject_uncompilable_alternative(rest, message)
            }
            ([], _) => {
                self.reason
                    .get_or_insert_with(|| format!("it does not compile: {message}"));
                if let Some(BuilderCallAlternative::Line(line)) = self.forms.pop_front() {
                    self.first_rejected_line.get_or_insert(line);
                }
            }
            _ => {}
        }
    }
}

#[derive(Default)]
pub struct RenderedTestSource {
    pub text: String,
    /// For each line of `text`, the builder call that produced it, as a path of indices through the nested calls. The path is empty for a
    /// line that belongs to no builder call.
    positions: Vec<Vec<usize>>,
}

impl RenderedTestSource {
    fn push_line(&mut self, indent: usize, line: &str, position: &[usize]) {
        self.text += &format!("{}{line}\n", "    ".repeat(indent));
        self.positions.push(position.into());
    }

    fn push_name_list_comment(&mut self, indent: usize, heading: &str, names: &[impl AsRef<str>], position: &[usize]) {
        let mut line = format!("// {heading}:");
        for (index, name) in names.iter().map(AsRef::as_ref).enumerate() {
            if index > 0 {
                line.push(',');
                if line.len() + name.len() > MAX_COMMENT_COLUMNS {
                    self.push_line(indent, &line, position);
                    line = "//    ".into();
                }
            }
            line = format!("{line} {name}");
        }
        self.push_line(indent, &line, position);
    }

    fn push_builder_calls(&mut self, entries: &[TestBuilderCall], parent: &[usize]) {
        let indent = 2 + 2 * parent.len();
        let mut left_out = BTreeMap::<_, Vec<_>>::new();
        for entry in entries
            .iter()
            .filter(|entry| entry.forms.is_empty() && entry.first_rejected_line.is_none())
        {
            left_out
                .entry(entry.reason.as_deref().unwrap_or_default())
                .or_default()
                .push(&*entry.name);
        }
        let comments = |rendered: &mut RenderedTestSource| {
            for (reason, names) in &left_out {
                rendered.push_name_list_comment(indent, &format!("Left out, as {reason}"), names, parent);
            }
            for entry in entries.iter().filter(|entry| entry.forms.is_empty()) {
                if let (Some(reason), Some(attempt)) = (&entry.reason, &entry.first_rejected_line) {
                    rendered.push_line(indent, &format!("// Left out, as {reason}"), parent);
                    rendered.push_line(indent, &format!("// {attempt}"), parent);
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
                Some(BuilderCallAlternative::Line(line)) => self.push_line(indent, line, &position),
                Some(BuilderCallAlternative::Group {
                    opening,
                    variable,
                    entries,
                    ..
                }) => {
                    self.push_line(indent, &format!("{opening}|{variable}| {{"), &position);
                    self.push_line(indent + 1, variable, &position);
                    self.push_builder_calls(entries, &position);
                    self.push_line(indent, "})", &position);
                }
            }
        }
        if parent.is_empty() {
            comments(self);
        }
    }
}

fn count_operations_and_omissions(entries: &[TestBuilderCall], is_end: bool) -> (usize, usize) {
    let count = |entry: &TestBuilderCall| match entry.forms.front() {
        None => (0, 1),
        Some(BuilderCallAlternative::Line(_)) => (usize::from(!entry.is_constructor), 0),
        Some(BuilderCallAlternative::Group { entries, .. }) => {
            let (operations, left_out) = count_operations_and_omissions(entries, false);
            (operations + usize::from(!is_end), left_out)
        }
    };
    entries
        .iter()
        .map(count)
        .fold((0, 0), |sum, each| (sum.0 + each.0, sum.1 + each.1))
}

/// Collects in `returned` the objects that the builder calls in use return, and in `listed` the types whose methods their nested operations
/// call.
fn collect_returned_objects<'a>(
    entries: &'a [TestBuilderCall],
    returned: &mut Vec<&'a ReturnedObjectType>,
    listed: &mut BTreeSet<&'a DefinitionPath>,
) {
    for entry in entries.iter().filter(|entry| !entry.forms.is_empty()) {
        returned.extend(&entry.returned);
        if let Some(BuilderCallAlternative::Group { of_type, entries, .. }) = entry.forms.front() {
            listed.extend(of_type);
            collect_returned_objects(entries, returned, listed);
        }
    }
}

impl TestSourceDraft {
    /// The objects that the test's operations return and whose methods the test never calls, without duplicates.
    fn untested_returned_objects(&self) -> Vec<&ReturnedObjectType> {
        let (mut returned, mut listed) = (Vec::new(), self.shared.iter().collect());
        collect_returned_objects(&self.entries, &mut returned, &mut listed);
        returned.retain(|object| listed.insert(&object.key));
        returned
    }

    pub fn render(&self) -> RenderedTestSource {
        let mut body = RenderedTestSource::default();
        body.push_line(1, &self.head, &[]);
        body.push_builder_calls(&self.entries, &[]);
        for ReturnedObjectType { name, methods, .. } in self.untested_returned_objects() {
            body.push_name_list_comment(2, &format!("Not called on a returned `{name}`"), methods, &[]);
        }
        body.push_line(2, ".run();", &[]);
        let uses = |word| {
            body.text
                .lines()
                .any(|line| !line.trim_start().starts_with("//") && line.contains(word))
        };
        let imports = if uses("Payload") { "{Payload, Test}" } else { "Test" };
        let TestSourceDraft {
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
        let definitions = [("TIMEOUT", TIMEOUT_CONST_SOURCE), ("sorted(", SORTED_HELPER_SOURCE)].into_iter();
        let footer: String = definitions
            .filter_map(|(word, text)| uses(word).then_some(text))
            .collect();
        let mut positions = vec![Vec::new(); header.lines().count()];
        let text = format!("{header}{}}}\n{footer}", body.text);
        positions.extend(body.positions);
        RenderedTestSource { text, positions }
    }

    /// Switches each builder call that has a compile error to its next alternative spelling. Returns false if an error lies outside all
    /// builder calls.
    pub fn replace_failing_lines(&mut self, rendered: &RenderedTestSource, errors: &[CompileError]) -> bool {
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
            self.entries[*index].reject_uncompilable_alternative(rest, message);
        }
        true
    }

    /// The number of operations in the test, and the number of methods that are left out of it.
    pub fn operation_and_omission_counts(&self) -> (usize, usize) {
        count_operations_and_omissions(&self.entries, self.head.starts_with("Test::pair"))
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
