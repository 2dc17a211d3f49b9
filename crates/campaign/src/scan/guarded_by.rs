//! Reads clang's `guarded_by` annotations from the source, because they leave no trace in bitcode.
//!
//! This matches tokens and expands no macros: it knows `__attribute__((guarded_by(x)))`, `[[clang::guarded_by(x)]]` and any
//! macro whose name ends in `GUARDED_BY`. It reads the files that debug information names, and the headers that they
//! include with quotes from their own directory.

use deadheat_ir::{Module, SymbolKind, TagId};
use deadheat_relay::options::DeclaredLocks;
use deadheat_report::symbol::demangle;
use deadheat_report::text_file;
use rayon::prelude::*;
use regex_lite::Regex;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// A variable or struct member with a `guarded_by` annotation, and the lock that it names.
#[derive(Debug, PartialEq, Eq)]
struct GuardedByAnnotation {
    structure: Option<String>,
    name: String,
    lock: String,
}

/// The locks that the source's `guarded_by` annotations declare. Relative source paths are tried in each of `directories`.
pub fn declared_locks(module: &Module, directories: &[PathBuf]) -> DeclaredLocks {
    let annotations = read_module_annotations(module, directories);
    let mut declared = DeclaredLocks::default();
    if annotations.is_empty() {
        return declared;
    }
    let locks = annotations
        .iter()
        .map(|a| ((a.structure.as_deref(), a.name.as_str()), &a.lock));
    let locks: HashMap<_, _> = locks.collect();
    for (id, _) in module
        .symbols()
        .filter(|(_, symbol)| matches!(symbol.kind, SymbolKind::Variable { .. }))
    {
        let name = demangle(module.name(id));
        let mut scopes = name.rsplit("::");
        let (name, class) = (scopes.next().unwrap_or_default(), scopes.next());
        let lock = locks.get(&(class, name)).or(locks.get(&(None, name)));
        declared.variables.extend(lock.map(|lock| (id, (*lock).clone())));
    }
    for (number, tag) in (0..).zip(&module.tags) {
        let layout = &module[tag.structure];
        let structure = module[layout.name].rsplit("::").next();
        let name = layout
            .fields
            .iter()
            .find(|field| field.offset == tag.offset)
            .and_then(|field| field.name);
        let lock = name.and_then(|name| locks.get(&(structure, &module[name])));
        declared
            .fields
            .extend(lock.map(|lock| (TagId::new(number), (*lock).clone())));
    }
    declared
}

fn read_module_annotations(module: &Module, directories: &[PathBuf]) -> Vec<GuardedByAnnotation> {
    let files: HashSet<_> = module.locations.iter().map(|location| location.file).collect();
    let files = files.into_iter().map(|file| Path::new(&module[file]));
    let find = |file: &Path| {
        directories
            .iter()
            .find_map(|directory| directory.join(file).canonicalize().ok())
    };
    let mut due: BTreeSet<PathBuf> = files
        .filter(|file| !file.starts_with("/usr"))
        .filter_map(find)
        .collect();
    let (mut seen, mut all) = (due.clone(), Vec::new());
    while !due.is_empty() {
        let read: Vec<_> = due
            .par_iter()
            .filter_map(|file| read_annotations_and_includes(file))
            .collect();
        due.clear();
        for (annotations, headers) in read {
            all.extend(annotations);
            due.extend(headers.into_iter().filter(|header| seen.insert(header.clone())));
        }
    }
    all
}

/// Reads a source file. Returns its `guarded_by` annotations, and the headers that it includes with quotes from its own directory.
fn read_annotations_and_includes(file: &Path) -> Option<(Vec<GuardedByAnnotation>, Vec<PathBuf>)> {
    let text = file
        .is_file()
        .then(|| text_file::read(file, text_file::LIST_LIMIT))?
        .ok()?;
    let names = text
        .split("#include \"")
        .skip(1)
        .filter_map(|rest| rest.split('"').next());
    let headers = names
        .filter_map(|name| file.parent()?.join(name).canonicalize().ok())
        .collect();
    let has_any = text.contains("guarded_by") || text.contains("GUARDED_BY");
    Some((if has_any { parse_annotations(&text) } else { Vec::new() }, headers))
}

fn parse_annotations(text: &str) -> Vec<GuardedByAnnotation> {
    static C_TOKEN_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
        let ignored = r#"//.*|/\*[\s\S]*?\*/|#(?:\\\n|.)*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'"#;
        Regex::new(&format!(r"{ignored}|(\w+|[{{}}();,=])")).expect("the pattern is valid")
    });
    let tokens: Vec<_> = C_TOKEN_PATTERN
        .captures_iter(text)
        .filter_map(|token| token.get(1))
        .collect();
    let word = |at: usize| tokens.get(at).map_or("", |token| token.as_str());
    let is_name = |word: &str| word.starts_with(|c: char| c.is_alphabetic() || c == '_');
    let (mut found, mut scopes) = (Vec::<GuardedByAnnotation>::new(), Vec::new());
    // The first token of the declaration, and where the annotations of each open scope begin.
    let mut start = 0;
    for at in 0..tokens.len() {
        match word(at) {
            "{" => {
                let keyword = (start..at).rfind(|n| matches!(word(*n), "struct" | "class" | "union"));
                let keyword = keyword.filter(|_| word(at - 1) != ")");
                // An export macro may stand before the name.
                let is_macro = |word: &str| word.contains('_') && !word.contains(char::is_lowercase);
                let name = keyword.map(|n| (n + 1..at).map(word).find(|word| is_name(word) && !is_macro(word)));
                scopes.push((name, found.len()));
                start = at + 1;
            }
            "}" => {
                if let Some((Some(name), first)) = scopes.pop() {
                    // `typedef struct { … } name;`
                    let name = name.unwrap_or(word(at + 1));
                    for member in found[first..].iter_mut().filter(|member| member.structure.is_none()) {
                        member.structure = Some(name.into());
                    }
                }
                start = at + 1;
            }
            ";" => start = at + 1,
            name if is_guarded_by_token(name) && word(at + 1) == "(" => {
                let mut depth = 0;
                let close = (at + 1..tokens.len()).find(|n| {
                    depth += i32::from(word(*n) == "(") - i32::from(word(*n) == ")");
                    depth == 0
                });
                let is_syntax = |word: &str| matches!(word, "__attribute__" | "clang");
                let is_in_brackets = |n: &usize| text[..tokens[*n].start()].trim_end().ends_with('[');
                let mut names = (start..at).filter(|n| !is_in_brackets(n)).map(word);
                let variable = names.rfind(|word| is_name(word) && !is_syntax(word));
                found.extend(variable.zip(close).map(|(name, close)| GuardedByAnnotation {
                    structure: None,
                    name: name.into(),
                    lock: text[tokens[at + 1].end()..tokens[close].start()].trim().into(),
                }));
            }
            _ => {}
        }
    }
    found
}

/// Whether a token is a `guarded_by` attribute or macro. `pt_guarded_by` protects a pointer's target, and does not count.
fn is_guarded_by_token(word: &str) -> bool {
    let word = word.trim_matches('_').to_ascii_lowercase();
    word.ends_with("guarded_by") && !word.ends_with("pt_guarded_by")
}

#[cfg(test)]
mod tests {
    use super::parse_annotations;

    #[test]
    fn every_spelling_is_read_with_its_struct() {
        let text = "#define GUARDED_BY(x) \\\n __attribute__((guarded_by(x)))\n\
            int total __attribute__((guarded_by(lock))); // int old GUARDED_BY(lock);\n\
            class API_EXPORT Cache : public Base { void f() { } int hits[SIZE] ABSL_GUARDED_BY(mu_) = 0;\n\
              int *p PT_GUARDED_BY(mu_); struct Shard { long n [[clang::guarded_by(owner()->mu)]]; }; };\n\
            typedef struct { int used GUARDED_BY(m); } pool;";
        let found = parse_annotations(text);
        let found: Vec<_> = found
            .iter()
            .map(|a| (a.structure.as_deref(), &*a.name, &*a.lock))
            .collect();
        let expected = [
            (None, "total", "lock"),
            (Some("Cache"), "hits", "mu_"),
            (Some("Shard"), "n", "owner()->mu"),
            (Some("pool"), "used", "m"),
        ];
        assert_eq!(found, expected);
    }
}
