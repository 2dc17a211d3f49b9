//! Functions and types as their author would write them, without what the compiler adds.

use std::borrow::Cow;

/// The beginnings of the default template arguments of C++ and Rust library types, which source code leaves out.
const DEFAULT_TEMPLATE_ARGUMENTS: [&str; 8] = [
    "std::allocator<",
    "std::less<",
    "std::hash<",
    "std::equal_to<",
    "std::char_traits<",
    "std::default_delete<",
    "alloc::alloc::Global",
    "std::hash::random::RandomState",
];

/// The C++ operators that can be mistaken for brackets. Each comes before any that is a prefix of it.
const BRACKET_LIKE_OPERATORS: [&str; 6] = ["()", "<=>", "<<=", "<<", "<=", "<"];

/// How deeply a `requires` clause may be nested in names and template arguments.
const MAX_REQUIRES_CLAUSE_NESTING: usize = 4;
/// The maximum number of positions that are tried as the end of a `requires` clause in a mangled name.
const MAX_REQUIRES_END_ATTEMPTS: usize = 32;

/// A function's qualified name, without return type, parameters and template arguments.
pub fn function(name: &str) -> String {
    let name = demangle_cpp20(name);
    let openmp = [".omp_outlined", ".omp_task_entry", "._omp_fn"];
    if let Some(at) = openmp.iter().find_map(|suffix| name.find(suffix)) {
        return format!("{} (OpenMP region)", function(&name[..at])).trim().into();
    }
    let name = name.replace("(anonymous namespace)::", "");
    let mut parts: Vec<String> = Vec::new();
    for part in split_outside_brackets(&name, "::") {
        let is_lambda = part.starts_with("$_") || part.starts_with("{lambda") || part.starts_with("'lambda");
        if let Some((before, operator)) = split_cpp_operator(part) {
            if !before.is_empty() {
                parts.clear();
            }
            if operator != "operator()" || parts.last().is_none_or(|last| last != "{lambda}") {
                parts.push(operator);
            }
        } else if is_lambda {
            parts.push("{lambda}".into());
        } else if part.starts_with("{closure") || part.starts_with("{async") {
            if parts.last().is_none_or(|last| last != "{closure}") {
                parts.push("{closure}".into());
            }
        } else if let Some(own_type) = part.strip_prefix('<').filter(|_| parts.is_empty()) {
            // Rust writes a method as `<Type as Trait>::method`.
            let own_type = own_type.strip_suffix('>').unwrap_or(own_type);
            parts.push(function(
                split_outside_brackets(own_type, " as ")[0].trim_start_matches(['&', '*']),
            ));
        } else {
            let bare = remove_bracketed_text(part);
            let words = bare
                .split(' ')
                .filter(|word| !["", "const", "volatile", "&", "&&"].contains(word));
            let words: Vec<&str> = words.collect();
            // What comes before the last word is a return type.
            if words.len() > 1 {
                parts.clear();
            }
            parts.extend(
                words
                    .last()
                    .map(|word| word.split(".llvm.").next().unwrap_or(word).into()),
            );
        }
    }
    parts.retain(|part| !part.is_empty() && part != "__cxx11" && part != "__1");
    if parts.is_empty() { name } else { parts.join("::") }
}

/// The last two parts of a function's name, which are enough for a library's: `Mutex::lock`.
pub fn short_library_function_name(name: &str) -> String {
    let name = function(name);
    // Private modules of Rust's standard library.
    let is_shown = |part: &&str| !["{closure}", "functions", "scoped"].contains(part);
    match &name.split("::").filter(is_shown).collect::<Vec<_>>()[..] {
        [.., "drop_in_place" | "drop_glue"] | [.., "mem", "drop"] => "drop".into(),
        [root, .., module, name] if module == name && name.starts_with(char::is_lowercase) && *root != "std" => {
            format!("{root}::{name}")
        }
        parts => parts[parts.len().saturating_sub(2)..].join("::"),
    }
}

/// If this part of a function name is a C++ operator, returns the return type before it and the operator's name without its parameters.
fn split_cpp_operator(part: &str) -> Option<(&str, String)> {
    let at = part.find("operator").filter(|at| !part[..*at].contains(['<', '(']))?;
    let (before, rest) = (&part[..at], &part[at + "operator".len()..]);
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    if rest.starts_with(is_word) || before.ends_with(is_word) {
        return None;
    }
    let symbol = BRACKET_LIKE_OPERATORS
        .into_iter()
        .find(|symbol| rest.starts_with(symbol));
    let symbol = symbol.unwrap_or_else(|| rest.split(['(', '<']).next().unwrap_or_default());
    let symbol = symbol.split("[abi:").next().unwrap_or(symbol);
    Some((before, format!("operator{symbol}")))
}

/// Splits `text` at each `separator` that is outside all brackets.
fn split_outside_brackets<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    for (at, _) in chars_outside_brackets(text) {
        if at >= start && text[at..].starts_with(separator) {
            parts.push(&text[start..at]);
            start = at + separator.len();
        }
    }
    parts.push(&text[start..]);
    parts
}

fn remove_bracketed_text(text: &str) -> String {
    chars_outside_brackets(text).map(|(_, c)| c).collect()
}

fn chars_outside_brackets(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut depth = 0u32;
    text.char_indices().filter(move |(at, c)| {
        let is_arrow = *c == '>' && text[..*at].ends_with('-');
        let is_operator = matches!(c, '<' | '>') && text[..*at].trim_end_matches(*c).ends_with("operator");
        match c {
            _ if is_arrow || is_operator => return depth == 0,
            '<' | '(' | '{' | '[' => depth += 1,
            '>' | ')' | '}' | ']' => depth = depth.saturating_sub(1),
            _ => return depth == 0,
        }
        false
    })
}

/// Demangles the C++20 symbols that [`crate::symbol::demangle`] leaves alone. Fingerprints hash the result of that function, so
/// it cannot change.
///
/// cpp_demangle does not know constrained template parameters (`Tk`). Read as non-type parameters (`Tn`) they give the right
/// name, but may shift the references in the parameter list, which is therefore left out. It does not know
/// `requires` clauses (`Q`) either, so the symbol is cut there and its open lists are closed.
pub fn demangle_cpp20(name: &str) -> Cow<'_, str> {
    if !name.starts_with("_Z") {
        return name.into();
    }
    let (mut symbol, mut rest) = (String::new(), name);
    while let Some(first) = rest.chars().next() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let is_identifier = rest[digits..].starts_with("Tk") || rest[digits..].starts_with(char::is_alphabetic);
        let length = rest[..digits].parse::<usize>().ok().filter(|_| is_identifier);
        let identifier = length.and_then(|length| rest.get(..digits.checked_add(length)?));
        let piece = match identifier {
            Some(identifier) => identifier,
            None if rest.starts_with('Q') => break,
            None if rest.starts_with("Tk") => "Tn",
            None => &rest[..first.len_utf8()],
        };
        symbol += piece;
        rest = &rest[piece.len()..];
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    if let Some(whole) = rest
        .strip_prefix('Q')
        .and_then(|clause| demangle_with_requires_clause(&symbol, clause))
    {
        return function(&whole).into();
    }
    // What is local to a function comes after the clause.
    symbol.replace_range(2..2 + symbol[2..].bytes().take_while(|byte| *byte == b'Z').count(), "");
    let closed = (0..=MAX_REQUIRES_CLAUSE_NESTING).map(|open| format!("{symbol}{}vv", "E".repeat(open)));
    // Failing that, the name ends before one of its template argument lists.
    let lists = symbol.rmatch_indices('I').take(MAX_REQUIRES_END_ATTEMPTS);
    let heads = lists.flat_map(|(at, _)| ["Ev", "v"].map(|end| format!("{}{end}", &symbol[..at])));
    let mut candidates = std::iter::once(symbol.clone()).chain(closed).chain(heads);
    let parsed = candidates.find_map(|symbol| cpp_demangle::Symbol::new(symbol).ok());
    let text = parsed.and_then(|symbol| symbol.demangle_with_options(&options).ok());
    text.map_or(name.into(), |text| match text.find('<') {
        Some(_) => format!("{}<…>", remove_bracketed_text(&text)).into(),
        None => text.into(),
    })
}

/// Demangles a name that goes on after its `requires` clause, as that of a lambda does. The clause is read as a template argument,
/// and may end at any `E`.
fn demangle_with_requires_clause(before: &str, clause: &str) -> Option<String> {
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    let mut ends = clause
        .match_indices('E')
        .take(MAX_REQUIRES_END_ATTEMPTS)
        .filter(|_| before[2..].contains('Z'));
    ends.find_map(|(end, _)| {
        let symbol = cpp_demangle::Symbol::new(format!("{before}X{}E{}", &clause[..end], &clause[end..])).ok()?;
        symbol.demangle_with_options(&options).ok()
    })
}

/// Writes a function's name into JSON, demangled.
pub(crate) fn serialize<S: serde::Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&demangle_cpp20(name))
}

/// Writes an optional function name into JSON, demangled.
pub(crate) fn serialize_optional<S: serde::Serializer>(
    name: &Option<String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serde::Serialize::serialize(&name.as_deref().map(demangle_cpp20), serializer)
}

/// The name of a library's type as its users write it, built from its outermost namespace and its name in DWARF: `std::vector<int>`,
/// `Mutex<i64>`.
pub(crate) fn library_type_name(namespace: &str, name: &str) -> String {
    let is_rust = name.starts_with(char::is_uppercase) && name.chars().nth(1).is_some_and(char::is_lowercase);
    match is_rust {
        true => strip_default_type_arguments(name),
        false => strip_default_type_arguments(&format!("{namespace}::{name}")),
    }
}

fn strip_default_type_arguments(name: &str) -> String {
    let name = name.trim().replace("__cxx11::", "").replace("__1::", "");
    let (head, arguments) = match name.strip_suffix('>').and_then(|name| name.split_once('<')) {
        Some((head, arguments)) => (head, split_outside_brackets(arguments, ", ")),
        None => (name.as_str(), Vec::new()),
    };
    let is_default = |argument: &&str| {
        DEFAULT_TEMPLATE_ARGUMENTS
            .iter()
            .any(|start| argument.starts_with(start))
    };
    let arguments: Vec<String> = arguments
        .into_iter()
        .filter(|a| !is_default(a))
        .map(strip_default_type_arguments)
        .collect();
    let last = head.rsplit("::").next().unwrap_or(head);
    let is_rust =
        ["core::", "alloc::"].iter().any(|root| head.starts_with(root)) || last.starts_with(char::is_uppercase);
    match (
        if is_rust && !head.contains('(') { last } else { head },
        arguments.join(", ").as_str(),
    ) {
        ("std::basic_string", "char") => "std::string".into(),
        (head, "") => head.into(),
        (head, arguments) => format!("{head}<{arguments}>"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_lose_what_the_compiler_added() {
        for (name, expected) in [
            ("void ns::Queue<int>::push<long>(long&&) const", "ns::Queue::push"),
            ("std::vector<int> ns::all<int>(std::string const&)", "ns::all"),
            ("pass_gate()::$_0::operator()() const", "pass_gate::{lambda}"),
            ("f(int)::{lambda()#1}::operator()", "f::{lambda}"),
            ("Key::operator<(Key const&) const", "Key::operator<"),
            ("std::map<int, int>::operator[](int const&)", "std::map::operator[]"),
            ("(anonymous namespace)::cooperator(void*)", "cooperator"),
            (
                "bool std::operator==<a::List<void ()> >(a::List<void ()> const&)",
                "std::operator==",
            ),
            (
                "std::unique_ptr<A>::operator->[abi:nq22]() const",
                "std::unique_ptr::operator->",
            ),
            ("Gate::~Gate", "Gate::~Gate"),
            (
                "<store::Stock>::reserve::{closure#1}",
                "store::Stock::reserve::{closure}",
            ),
            ("<a::Guard<u8> as core::ops::drop::Drop>::drop", "a::Guard::drop"),
            ("core::mem::drop::<fn() -> u8>", "core::mem::drop"),
            ("main.omp_outlined_debug__", "main (OpenMP region)"),
            ("libfoo.so.1+0x1234", "libfoo.so.1+0x1234"),
            ("_Z6add_toITkSt8integrallEvRT_S0_", "add_to"),
            ("_ZN2ns6TkList3addITkNS_5SmallEiEEvT_", "ns::TkList::add"),
            ("_Z5twiceIiQ5SmallIT_EEvS1_", "twice"),
            ("_Z999broken", "_Z999broken"),
        ] {
            assert_eq!(function(name), expected, "{name}");
        }
    }

    #[test]
    fn types_lose_their_default_arguments() {
        let string = "std::__cxx11::basic_string<char, std::char_traits<char>, std::allocator<char> >";
        let vector = format!("vector<{string}, std::allocator<{string} > >");
        assert_eq!(library_type_name("std", &vector), "std::vector<std::string>");
        let vector = "Vec<alloc::string::String, alloc::alloc::Global>";
        assert_eq!(library_type_name("alloc", vector), "Vec<String>");
    }
}
