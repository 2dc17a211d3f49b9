//! Assembles and formats the file of a reproducer.

use crate::body::{self, COMMENT_PLACEHOLDER_MACRO, ScenarioRunCode};
use crate::chain::{BuilderChain, ReceiverOrigin};
use crate::error::Error;
use crate::names::{self, IdentifierSet};
use crate::{items, layout, location, symptom};
use deadheat_report::scenario::Scenario;

/// Writes a test file that repeats `scenario` until it fails, and uses only `std` and the tested library.
///
/// `source` is the file of the generated test, and `line` is the line of its `Test::new` or `Test::pair`, counted from 1.
/// The layout is more compact if `rustfmt` is installed.
///
/// # Errors
/// If the test's operations are not listed in one chain, its closures need something that a separate file lacks, or the
/// scenario belongs to another test.
pub fn generate_reproducer(source: &str, line: u32, scenario: &Scenario) -> Result<String, Error> {
    let file = syn::parse_file(source)?;
    let test = location::find_test_at_line(&file, line)?;
    let chain = BuilderChain::parse(&test)?;
    symptom::check_finding_is_detectable(&chain, scenario)?;
    let mut taken = reserved_names(&chain, &test.scope);
    let [function, harness, payload] =
        ["scenario", "harness", "payload"].map(|wish| names::fresh_identifier(&mut taken, wish));
    let name = names::fresh_identifier(&mut taken, &format!("{}_reproducer", test.scope.function));
    let body = body::write_scenario_run_code(&chain, &test.scope, scenario, taken)?;
    for code in &body.inlined {
        if let Some(local) = names::free_variables(code).intersection(&test.scope.locals).next() {
            let reason = format!("it uses `{local}` of the enclosing function. Use a constant or a literal instead");
            return Err(Error::unsupported_code(code, reason));
        }
    }
    let (imports, items) = items::needed_imports_and_items(&test.scope, &body.inlined)?;
    let mut sections = vec![
        layout::format_with_prettyplease(&imports)?,
        format!("#[test]\nfn {name}() {{\n    {harness}::repeat({function});\n}}\n"),
        scenario_function_source(&format!("fn {function}({}: &{harness}::Round)", body.round), &body)?,
    ];
    sections.extend(items.into_iter().map(|item| {
        prettyplease::unparse(&syn::File {
            shebang: None,
            frontmatter: None,
            attrs: Vec::new(),
            items: vec![item],
        })
    }));
    sections.retain(|section| !section.is_empty());
    let code = sections.join("\n");
    let mut text = file_header(scenario) + &code.replace("deadheat_api::Payload", &format!("{payload}::Payload"));
    text += &harness_module_source(&harness, scenario, &body);
    if code.contains("deadheat_api::Payload") {
        text += &wrap_in_module(
            "A value that checks how it is dropped.",
            &payload,
            include_str!("../templates/payload.rs"),
        );
    }
    Ok(text)
}

/// The names that the user's code refers to, which new variables must not hide.
fn reserved_names(chain: &BuilderChain, scope: &location::LexicalScope) -> IdentifierSet {
    let makers = chain.kinds.iter().filter_map(|kind| match kind.origin {
        ReceiverOrigin::Derived(_, make) => Some(make),
        _ => None,
    });
    let named = chain
        .constructors
        .iter()
        .chain(&chain.invariants)
        .map(|(_, code)| *code);
    let code = chain
        .operations
        .iter()
        .filter_map(|operation| operation.code)
        .chain(makers)
        .chain(named);
    let mut names: IdentifierSet = code.flat_map(names::free_variables).collect();
    names.extend(
        scope
            .items
            .iter()
            .filter_map(|item| items::item_name(item))
            .filter(|name| *name != scope.function),
    );
    let imports = scope.items.iter().filter(|item| matches!(item, syn::Item::Use(_)));
    names.extend(imports.flat_map(names::all_identifiers));
    names.insert("drop".into());
    names
}

fn file_header(scenario: &Scenario) -> String {
    let text = format!(
        "This test repeats the following calls for up to ten seconds. `|` separates threads, and calls in\n\
         brackets run before or after them.\n\n    {}\n\n{}\n\
         The failure depends on timing, so a pass does not show that the bug is absent.",
        scenario.text,
        symptom::failure_condition_text(scenario)
    );
    let lines = String::from_iter(
        text.lines()
            .map(|line| format!("// {line}").trim_end().to_owned() + "\n"),
    );
    lines
        + "\n#![allow(dead_code, unused_braces, unused_imports, unused_mut, unused_variables)]\n\
             #![allow(dropping_copy_types, dropping_references)]\n\n"
}

fn scenario_function_source(signature: &str, body: &ScenarioRunCode) -> Result<String, Error> {
    let mut text =
        String::from("/// One round. The comment above a call gives its outcome in the failing execution.\n");
    for line in layout::format_with_prettyplease(&format!("{signature} {{ {} }}", body.code))?.lines() {
        let comment = line.split_once(COMMENT_PLACEHOLDER_MACRO).and_then(|(indent, rest)| {
            let number: usize = rest.trim_matches(['(', ')', ';']).parse().ok()?;
            Some((indent, body.comments.get(number)?))
        });
        match comment {
            None => text += line,
            Some((_, comment)) if comment.is_empty() => {}
            Some((indent, comment)) => text += &format!("{indent}// {}", comment.replace(char::is_control, " ")),
        }
        text.push('\n');
    }
    Ok(layout::format_with_rustfmt(&text).unwrap_or(text))
}

fn harness_module_source(name: &str, scenario: &Scenario, body: &ScenarioRunCode) -> String {
    let constants = symptom::harness_constants_source(scenario);
    let sections = [
        (true, &*constants),
        (true, include_str!("../templates/rounds.rs")),
        (body.needs_keep_support, include_str!("../templates/keep.rs")),
        (body.has_futures, include_str!("../templates/futures.rs")),
        (body.awaits_guards, include_str!("../templates/future_guards.rs")),
        (scenario.restarted.is_some(), include_str!("../templates/restart.rs")),
    ];
    let sections = Vec::from_iter(sections.iter().filter(|(is_used, _)| *is_used).map(|(_, text)| *text));
    wrap_in_module(
        "Repeats the scenario with random delays, and judges each round.",
        name,
        &sections.join("\n"),
    )
}

fn wrap_in_module(comment: &str, name: &str, content: &str) -> String {
    let content = String::from_iter(
        content
            .lines()
            .map(|line| format!("    {line}").trim_end().to_owned() + "\n"),
    );
    format!("\n/// {comment}\nmod {name} {{\n{content}}}\n")
}
