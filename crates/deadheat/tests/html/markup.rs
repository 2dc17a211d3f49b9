//! What the page says, without a browser.

use super::{ATOMICITY, DEADLOCK, RACE, odd_suite, odd_text, page, suite};
use crate::programs::Place;
use deadheat_campaign::report::coverage::{Branch, Coverage};
use deadheat_campaign::report::format::Options;
use deadheat_campaign::report::{Remaining, Report, html};

/// Each part of the page from `start` up to `end`.
fn parts<'a>(page: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    let rests = page.split(start).skip(1);
    rests.map(|rest| rest.split(end).next().unwrap()).collect()
}

/// The threads of the decisive steps in each order.
fn orders(page: &str) -> Vec<Vec<&str>> {
    let threads = |side| parts(side, " decides\"><span class=\"badge ", "\"");
    let sides = parts(page, "<section class=\"side ", "</section>");
    sides.into_iter().map(threads).collect()
}

#[test]
fn a_race_has_both_accesses_marked_and_both_orders() {
    let page = page(&RACE);
    let marked = parts(&page, "<div class=\"line marked", "</div>");
    assert!(marked[0].contains("counter <mark>=</mark> 1; // RACE"), "{marked:?}");
    assert!(marked[1].contains("return <mark>counter</mark> ?"), "{marked:?}");
    let mut orders = orders(&page);
    orders.sort();
    assert_eq!(orders, [["t1", "t2"], ["t2", "t1"]]);
    assert!(!page.contains("Failing order"), "no failure is attributed to this race");
}

#[test]
fn the_passing_order_is_traced_and_has_the_decisive_steps_swapped() {
    for report in [&*ATOMICITY, &*DEADLOCK] {
        let swap = report.findings[0].story.as_ref().unwrap().swap.as_ref().unwrap();
        assert!(swap.passing.len() >= 4, "{swap:?}");
        let page = page(report);
        assert_eq!(parts(&page, "<h4>", "<"), ["Failing order", "Passing order"]);
        let orders = orders(&page);
        assert_ne!(orders[0][0], orders[0][1]);
        assert_eq!(orders[1], [orders[0][1], orders[0][0]]);
    }
}

#[test]
fn a_finding_of_an_older_store_has_both_orders_too() {
    let mut report = ATOMICITY.clone();
    let swap = report.findings[0].story.as_mut().unwrap().swap.as_mut().unwrap();
    (swap.passing, swap.second_in_passing) = Default::default();
    (swap.first_stack, swap.second_stack, swap.previous_stack) = Default::default();
    assert_eq!(orders(&page(&report)), orders(&page(&ATOMICITY)));
}

#[test]
fn each_thread_has_its_own_lane() {
    let page = page(&ATOMICITY);
    let mut lanes = parts(&page, "<label class=\"step ", "\"><input");
    let thread_and_lane = |step: &&str| (step[..2].to_owned(), step.chars().last().unwrap());
    assert!(lanes.len() >= 8, "{lanes:?}");
    lanes.sort_by_key(thread_and_lane);
    let mut lanes: Vec<_> = lanes.iter().map(thread_and_lane).collect();
    lanes.dedup();
    let (threads, numbers): (Vec<String>, String) = lanes.into_iter().unzip();
    assert!(
        threads.ends_with(&["t1".into(), "t2".into()]) && threads.is_sorted_by(|a, b| a < b),
        "{threads:?}"
    );
    assert_eq!(numbers, "012"[..threads.len()]);
}

#[test]
fn text_from_the_program_stays_text() {
    let place = Place::new("html-odd");
    let source = place.write("odd.c", &format!("{}\n", odd_text()).repeat(200));
    let mut with_source = suite();
    for access in &mut with_source.findings[0].accesses {
        access.file = source.display().to_string();
        access.stack.clear();
    }
    for report in [odd_suite(), with_source] {
        let page = page(&report);
        assert!(page.contains("&#60;odd onload=x&#62;"));
        assert!(!page.contains("<odd") && !page.contains("\"'>") && !page.contains('\u{1b}'));
        assert_eq!(page.matches("</style>").count(), 1);
    }
}

#[test]
fn the_page_loads_nothing_and_every_link_has_one_target() {
    let suite = suite();
    let page = html::several([("first", &suite), ("second", &suite)], &Options::default());
    assert_eq!(page.matches("<!doctype").count(), 1);
    assert!(!page.contains("src=") && !page.contains("url(") && !page.contains("@import"));
    let links = parts(&page, " href=\"", "\"");
    assert_eq!(links.len(), 6);
    let anchors = links.iter().map(|link| link.strip_prefix('#').unwrap());
    for target in anchors.chain(parts(&page, " for=\"", "\"")) {
        assert_eq!(page.matches(&format!(" id=\"{target}\"")).count(), 1, "{target}");
    }
}

#[test]
fn an_interrupted_hunt_does_not_look_like_a_pass() {
    let mut report = Report {
        findings: Vec::new(),
        ..RACE.clone()
    };
    assert!(report.stats.complete.get());
    assert!(page(&report).contains("<span class=\"pill passing\">"));
    report.stats.mark_incomplete(Remaining::Interrupted);
    let page = page(&report);
    assert!(!page.contains("pill passing") && page.contains("<span class=\"pill incomplete\">"));
}

#[test]
fn coverage_tells_infeasible_from_unknown() {
    let branch = |line, seen, infeasible| Branch {
        file: "a<b>.c".into(),
        line,
        seen,
        infeasible,
        ..Branch::default()
    };
    let branches = vec![
        branch(3, [true, false], [false, true]),
        branch(4, [false, true], [false, false]),
        branch(5, [true, true], [false, false]),
        branch(6, [false, false], [false, false]),
    ];
    let options = Options {
        coverage: Some(Coverage { branches }),
        ..Options::default()
    };
    let page = html::text(&RACE, &options);
    let states = |row| parts(row, "\">", "<");
    let rows: Vec<_> = parts(&page, "<tr><td>", "</tr>").into_iter().map(states).collect();
    assert_eq!(
        rows,
        [["covered", "infeasible"], ["unknown", "covered"], ["not reached"; 2]]
    );
    assert!(page.contains("a&#60;b&#62;.c: 4 of 8"));
}
