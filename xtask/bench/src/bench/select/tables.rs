//! The rounds as tables, numbered as the paper's. Times are medians of the rounds; counts are those of the last round.

use std::collections::{BTreeMap, BTreeSet};

use super::round::{Both, Finding, Report, Round};
use crate::bench::table::median;

/// A program and its rounds, at least one.
type Program = (&'static str, Vec<Round>);

/// What a column shows of a program's rounds.
enum Cell {
    /// A figure of which the last row has the average.
    Averaged(f64),
    Text(String),
}

use Cell::{Averaged, Text};

/// All tables of a front end.
pub fn text(frontend: &str, programs: &[Program]) -> String {
    let rounds = programs.iter().map(|(_, rounds)| rounds.len()).min().unwrap_or(0);
    let mut text = format!("## `--frontend={frontend}`\n\nMedians of {rounds}.\n");
    let mut add = |title: &str, heads: &str, row: &dyn Fn(&[Round], &Round) -> Vec<Cell>| {
        let rows = programs
            .iter()
            .filter_map(|(name, all)| Some((*name, row(all, all.last()?))));
        text += &table(title, heads, &rows.collect::<Vec<_>>());
    };
    add(
        "Table 2: what a full hunt reports",
        "races, total | unique | duplication | real | harmful findings",
        &|_, last| repeated(&last.hunt.full.said),
    );
    add(
        "Tables 3 and 4: full against guided",
        "phase 1, one schedule | phase 1, all schedules | end to end | bound | \
         missed, one schedule, % | missed, % | missed | real missed | harmful missed | guided alone",
        &overall,
    );
    add(
        "Table 5: what is chosen",
        "pairs | inputs, full | guided | functions, full | guided | schedules, full | guided | runs, full | guided",
        &|_, last| chosen(last),
    );
    add(
        "Table 6: inputs for each race",
        "full | guided, predicted under | guided, reported under",
        &|_, last| duplication(&last.hunt),
    );
    add(
        "Table 7: times, of the plain runs'",
        "plain s | measuring | guided hunt | guided total | full hunt | long inputs, plain s | measuring",
        &|all, _| breakdown(all),
    );
    text += "\n### What guided hunts miss\n\n| program | functions | candidates | reason |\n|---|---|---:|---|\n";
    for (name, last) in programs.iter().filter_map(|(name, all)| Some((name, all.last()?))) {
        let mut alike: BTreeMap<(String, &str), usize> = BTreeMap::new();
        for finding in missed(&last.hunt, races) {
            let functions: BTreeSet<_> = finding.accesses.iter().map(|a| format!("`{}`", a.function)).collect();
            let functions = functions.into_iter().collect::<Vec<_>>().join(", ");
            *alike.entry((functions, reason(finding, last))).or_default() += 1;
        }
        for ((functions, reason), count) in alike {
            text += &format!("| {name} | {functions} | {count} | {reason} |\n");
        }
    }
    text
}

fn table(title: &str, heads: &str, rows: &[(&str, Vec<Cell>)]) -> String {
    let columns = heads.split('|').count();
    let mut text = format!(
        "\n### {title}\n\n| program | {heads} |\n|---|{}\n",
        "---:|".repeat(columns)
    );
    let mut sums: Vec<(f64, f64)> = vec![(0.0, 0.0); columns];
    for (name, cells) in rows {
        text += &format!("| {name} |");
        for (cell, sum) in cells.iter().zip(&mut sums) {
            text += &match cell {
                Averaged(figure) => {
                    *sum = (sum.0 + figure, sum.1 + 1.0);
                    format!(" {figure:.2} |")
                }
                Text(words) => format!(" {words} |"),
            };
        }
        text += "\n";
    }
    if sums.iter().any(|(_, count)| *count > 0.0) {
        let average = |(sum, count): &(f64, f64)| match *count > 0.0 {
            true => format!(" {:.2} |", sum / count),
            false => " |".into(),
        };
        text += &format!("| average |{}\n", sums.iter().map(average).collect::<String>());
    }
    text
}

fn number(count: impl ToString) -> Cell {
    Text(count.to_string())
}

fn middle(rounds: &[Round], of: impl Fn(&Round) -> f64) -> f64 {
    median(rounds.iter().map(of).collect())
}

fn races(finding: &Finding) -> bool {
    !finding.accesses.is_empty()
}

fn real(finding: &Finding) -> bool {
    races(finding) && finding.verdict != "suspected"
}

fn harmful(finding: &Finding) -> bool {
    finding.verdict == "harmful"
}

fn count(report: &Report, kind: fn(&Finding) -> bool) -> usize {
    report.findings.iter().filter(|f| kind(f)).count()
}

/// Those of a kind that the full command has, and the guided one has not as such.
fn missed(both: &Both, kind: fn(&Finding) -> bool) -> Vec<&Finding> {
    let guided = both.guided.said.findings.iter().filter(|f| kind(f));
    let guided: BTreeSet<&str> = guided.map(|f| f.fingerprint.as_str()).collect();
    let full = both.full.said.findings.iter().filter(|f| kind(f));
    full.filter(|f| !guided.contains(f.fingerprint.as_str())).collect()
}

fn reason(finding: &Finding, round: &Round) -> &'static str {
    let under = |id: &String| finding.input.iter().any(|own| own.id == *id) || finding.inputs.contains(id);
    let mut inputs = round.select.said.inputs.iter();
    let chosen = inputs.any(|input| input.chosen.is_some() && under(&input.id));
    let first = &round.detect.full.said.findings;
    match (chosen, first.iter().any(|f| f.fingerprint == finding.fingerprint)) {
        (false, true) => "the two meet only under inputs that were not chosen",
        (false, false) => "only in later schedules of inputs that were not chosen",
        (true, true) => "its input was chosen, for other functions",
        (true, false) => "only in a later schedule of a chosen input, which was not made or went otherwise",
    }
}

/// Predictions of races, one for each input.
fn predictions(report: &Report) -> usize {
    let all = report.findings.iter().filter(|f| races(f));
    all.map(|f| 1 + f.inputs.len()).sum()
}

fn each(total: usize, unique: usize) -> Cell {
    Averaged(total.max(1) as f64 / unique.max(1) as f64)
}

fn repeated(full: &Report) -> Vec<Cell> {
    vec![
        number(predictions(full)),
        number(count(full, races)),
        each(predictions(full), count(full, races)),
        number(count(full, real)),
        number(count(full, harmful)),
    ]
}

fn overall(all: &[Round], last: &Round) -> Vec<Cell> {
    let ratio = |full: &dyn Fn(&Round) -> f64, guided: &dyn Fn(&Round) -> f64| middle(all, full) / middle(all, guided);
    let phase = |of: fn(&Round) -> &Both, seconds: fn(&Report) -> f64| {
        Averaged(ratio(&|r| seconds(&of(r).full.said), &|r| seconds(&of(r).guided.said)))
    };
    let share =
        |both: &Both| Averaged(100.0 * missed(both, races).len() as f64 / count(&both.full.said, races).max(1) as f64);
    let hunt = &last.hunt;
    let both = count(&hunt.full.said, races) - missed(hunt, races).len();
    vec![
        phase(|r| &r.detect, |said| said.stats.detecting_seconds),
        phase(|r| &r.hunt, |said| said.stats.detecting_seconds),
        Averaged(ratio(&|r| r.hunt.full.cpu, &|r| r.select.cpu + r.hunt.guided.cpu)),
        Text(format!("{:.0}", ratio(&|r| r.hunt.full.cpu, &|r| r.select.cpu))),
        share(&last.detect),
        share(hunt),
        number(missed(hunt, races).len()),
        number(missed(hunt, real).len()),
        number(missed(hunt, harmful).len()),
        number(count(&hunt.guided.said, races) - both),
    ]
}

fn chosen(round: &Round) -> Vec<Cell> {
    let inputs = &round.select.said.inputs;
    let (full, guided) = (&round.hunt.full.said.stats, &round.hunt.guided.said.stats);
    vec![
        number(round.select.said.pairs),
        number(inputs.len()),
        number(inputs.iter().filter(|i| i.chosen.is_some()).count()),
        number(inputs.iter().map(|i| i.functions).sum::<u64>()),
        number(inputs.iter().map(|i| i.watched.len()).sum::<usize>()),
        number(full.schedules),
        number(guided.schedules),
        number(full.runs),
        number(guided.runs),
    ]
}

fn duplication(hunt: &Both) -> Vec<Cell> {
    let (full, guided) = (&hunt.full.said, &hunt.guided.said);
    vec![
        each(predictions(full), count(full, races)),
        each(predictions(guided), count(guided, races)),
        each(guided.stats.candidates as usize, count(guided, races)),
    ]
}

fn breakdown(all: &[Round]) -> Vec<Cell> {
    let (plain, long) = (middle(all, |r| r.plain), middle(all, |r| r.long[0]));
    let of_plain = |of: &dyn Fn(&Round) -> f64| Text(format!("{:.0}", middle(all, of) / plain));
    vec![
        Text(format!("{plain:.2}")),
        Averaged(middle(all, |r| r.select.cpu) / plain),
        of_plain(&|r| r.hunt.guided.cpu),
        of_plain(&|r| r.select.cpu + r.hunt.guided.cpu),
        of_plain(&|r| r.hunt.full.cpu),
        Text(format!("{long:.2}")),
        Averaged(middle(all, |r| r.long[1]) / long),
    ]
}
