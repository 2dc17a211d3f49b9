//! A statement: what the copies of a site (inlined, instantiated, unrolled) have in common.

use crate::program::hash::Fnv;
use deadheat_model::SiteKind;
use deadheat_wire::sites::Site;
use std::collections::HashMap;

/// A statement of the source that touches memory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Statement {
    /// File as the compiler was given it; the symbol of the function if there is no debug information.
    pub file: String,
    /// Line; 0 unknown.
    pub line: u32,
    /// Column; 0 unknown.
    pub column: u32,
    /// Function without template arguments, demangled.
    pub function: String,
    /// What it does.
    pub kind: SiteKind,
    /// The site's ordinal in its function, only where there is no line.
    pub ordinal: u32,
    /// Directory in which the file was compiled; no part of the name that lasts.
    pub directory: String,
}

/// The names of functions as statements have them, by symbol.
#[derive(Debug, Default)]
pub struct FunctionNames(HashMap<String, String>);

impl FunctionNames {
    fn of(&mut self, symbol: &str) -> String {
        if let Some(name) = self.0.get(symbol) {
            return name.clone();
        }
        let name = base_name(&deadheat_report::symbol::demangle(symbol)).to_owned();
        self.0.insert(symbol.into(), name.clone());
        name
    }
}

impl Statement {
    /// The statement that a site is a copy of.
    pub fn of(site: &Site, names: &mut FunctionNames) -> Statement {
        let kind = site.desc.kind;
        match site.location.as_ref().filter(|l| l.line > 0) {
            Some(l) => {
                let symbol = if l.function.is_empty() { &site.function } else { &l.function };
                Statement {
                    file: l.file.clone(),
                    line: l.line,
                    column: l.column,
                    function: names.of(symbol),
                    kind,
                    ordinal: 0,
                    directory: l.directory.clone(),
                }
            }
            None => Statement {
                file: String::new(),
                line: 0,
                column: 0,
                function: names.of(&site.function),
                kind,
                ordinal: site.desc.ordinal,
                directory: String::new(),
            },
        }
    }

    /// Mixes the lasting name in: everything but the directory.
    pub fn mix(&self, hash: &mut Fnv) {
        hash.text(&self.file)
            .text(&self.function)
            .text(&format!("{:?}", self.kind));
        hash.text(&format!("{}:{}:{}", self.line, self.column, self.ordinal));
    }
}

/// A function's name without arguments and template arguments.
fn base_name(name: &str) -> &str {
    let operator = name.find("operator").map_or(0, |at| at + "operator".len());
    let end = name
        .char_indices()
        .skip_while(|(at, _)| *at <= operator && operator > 0)
        .find(|(_, c)| matches!(c, '<' | '('));
    match end {
        Some((at, _)) if at > 0 => &name[..at],
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::base_name;

    #[test]
    fn template_copies_have_one_name() {
        assert_eq!(base_name("pool::push<int>(int)"), "pool::push");
        assert_eq!(base_name("main"), "main");
        assert_eq!(base_name("(anonymous namespace)::f"), "(anonymous namespace)::f");
    }
}
