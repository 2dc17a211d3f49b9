//! Finds the places of a source file at which a mutation operator applies.
//!
//! The rules see syntax and names, and no types. So some mutants do not compile, and the build removes those. Others are never reached or
//! change nothing, and the step that decides which mutants are bugs removes those.

mod c;
mod rust;

use std::ops::Range;

use anyhow::{Context, Result};
use tree_sitter::{Node, Parser};

use super::mutant::{Mutant, MutationOperator, TextInsertedAroundRange};
use super::project::{CorpusProject, ProjectLanguage};

/// The mutants of one file of a project, in the order of the source.
pub fn find_mutants_in_file(project: &CorpusProject, file: &str, source: &str) -> Result<Vec<Mutant>> {
    let mut parser = Parser::new();
    parser.set_language(&match project.language {
        ProjectLanguage::C => tree_sitter_c::LANGUAGE.into(),
        ProjectLanguage::Cxx => tree_sitter_cpp::LANGUAGE.into(),
        ProjectLanguage::Rust => tree_sitter_rust::LANGUAGE.into(),
    })?;
    let tree = parser.parse(source, None).context("the parser has stopped")?;
    let mut file = FileMutantCollector {
        name: file,
        source,
        mutants: Vec::new(),
    };
    match project.language {
        ProjectLanguage::Rust => rust::collect_rust_mutants(&mut file, tree.root_node()),
        ProjectLanguage::C | ProjectLanguage::Cxx => c::collect_c_mutants(&mut file, project, tree.root_node()),
    }
    Ok(file.mutants)
}

/// A source file, and the mutants that were found in it so far.
struct FileMutantCollector<'a> {
    name: &'a str,
    source: &'a str,
    mutants: Vec<Mutant>,
}

impl<'a> FileMutantCollector<'a> {
    fn node_text(&self, node: Node<'_>) -> &'a str {
        &self.source[node.byte_range()]
    }

    /// The text of a node on one line, without its comments.
    fn node_text_on_one_line(&self, node: Node<'_>) -> String {
        let (mut text, mut copied) = (String::new(), node.start_byte());
        for comment in node_and_descendants(node)
            .into_iter()
            .filter(|part| is_comment_node(*part))
        {
            text.extend([&self.source[copied..comment.start_byte()], " "]);
            copied = comment.end_byte();
        }
        (text + &self.source[copied..node.end_byte()]).replace(['\n', '\r'], " ")
    }

    /// Adds a mutant that is named after the position of `at`.
    fn add_mutant(
        &mut self,
        operator: MutationOperator,
        at: Node<'_>,
        wraps: impl IntoIterator<Item = TextInsertedAroundRange>,
    ) {
        self.mutants.push(Mutant {
            operator,
            file: self.name.to_owned(),
            line: at.start_position().row + 1,
            column: at.start_position().column + 1,
            insertions: wraps.into_iter().collect(),
        });
    }
}

/// The syntax nodes of a call of a function or a method.
struct ParsedCall<'t> {
    node: Node<'t>,
    /// The last identifier of the callee.
    name: Node<'t>,
    /// The object on which a method is called. `None` for a free function.
    receiver: Option<Node<'t>>,
    arguments: Vec<Node<'t>>,
}

impl<'t> ParsedCall<'t> {
    /// Parses a syntax node as a call, if it is one. The grammars of C, C++ and Rust name the parts of a call almost alike.
    fn from_syntax_node(node: Node<'t>) -> Option<ParsedCall<'t>> {
        let callee = (node.kind() == "call_expression").then(|| node.child_by_field_name("function"))??;
        let part = |fields: [&str; 2]| fields.into_iter().find_map(|field| callee.child_by_field_name(field));
        Some(ParsedCall {
            node,
            name: part(["field", "name"]).unwrap_or(callee),
            receiver: part(["argument", "value"]).filter(|_| callee.kind() == "field_expression"),
            arguments: non_comment_children(node.child_by_field_name("arguments")?),
        })
    }

    /// The calls in a node, outer ones first.
    fn all_calls_within(node: Node<'t>) -> impl Iterator<Item = ParsedCall<'t>> {
        node_and_descendants(node)
            .into_iter()
            .filter_map(ParsedCall::from_syntax_node)
    }

    /// The source text of this call, with `name` as the name of the called function.
    fn text_with_callee_renamed(&self, file: &FileMutantCollector<'_>, name: &str) -> String {
        let before = &file.source[self.node.start_byte()..self.name.start_byte()];
        let arguments: Vec<String> = self
            .arguments
            .iter()
            .map(|argument| file.node_text_on_one_line(*argument))
            .collect();
        format!("{}{name}({})", before.replace(['\n', '\r'], " "), arguments.join(", "))
    }
}

fn surround_range(range: Range<usize>, before: impl Into<String>, after: impl Into<String>) -> TextInsertedAroundRange {
    TextInsertedAroundRange {
        range,
        before: before.into(),
        after: after.into(),
    }
}

fn is_comment_node(node: Node<'_>) -> bool {
    matches!(node.kind(), "comment" | "line_comment" | "block_comment")
}

/// The named children of a node, without comments.
fn non_comment_children(node: Node<'_>) -> Vec<Node<'_>> {
    let mut cursor = node.walk();
    let named = node.named_children(&mut cursor);
    named.filter(|child| !is_comment_node(*child)).collect()
}

/// A node and all named nodes below it, parents first.
fn node_and_descendants(node: Node<'_>) -> Vec<Node<'_>> {
    let mut cursor = node.walk();
    let below = node.named_children(&mut cursor).flat_map(node_and_descendants);
    [node].into_iter().chain(below).collect()
}

/// The nodes above a node, innermost first.
fn ancestor_nodes(node: Node<'_>) -> impl Iterator<Item = Node<'_>> {
    std::iter::successors(node.parent(), Node::parent)
}

#[cfg(test)]
mod tests;
