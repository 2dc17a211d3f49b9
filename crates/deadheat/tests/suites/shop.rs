//! Whole projects with known bugs: `shop` (GoogleTest) and `service` (cargo).

use super::project::{BUDGET, Project, Report};
use crate::programs::dist;

const BUGGY: &str = "Account.CrossTransfer|Account.ParallelWithdraw|Cache.ParallelNote";

fn assert_three_findings(report: &Report) {
    assert_eq!((report.status, report.causes().len()), (1, 3), "{:#}", report.json);
    assert_eq!(
        (&*report.with("findings"), &*report.named_by_findings()),
        (BUGGY, BUGGY)
    );
    assert_eq!(report.with("failed-by-itself"), "Account.AlwaysFails");
    assert_eq!(report.with("clean"), "Account.ParallelDeposit|Cache.ParallelPut");
    assert_eq!(report.tests().count(), 15);
    for name in ["AccountDeathTest.Negative", "Some/Sizes.Fill/"] {
        let test = report
            .tests()
            .find(|test| test["name"].as_str().unwrap().starts_with(name))
            .unwrap();
        assert!(test["status"] == "single-threaded" && test["runs"] == 2, "{test:#}");
    }
}

/// Hunts one test in the rebuilt executable, as `verify` does.
fn assert_one_new_result_hides_no_other(shop: &Project, before: &Report) {
    let command = before.test("Account.Deposit")["command"].as_array().unwrap();
    let mut arguments = vec!["--store=build/.deadheat", "--"];
    arguments.extend(command.iter().map(|word| word.as_str().unwrap()));
    assert_eq!(shop.json("hunt", &arguments).status, 0);
    let stored = shop.json("report", &["--all", "--store=build/.deadheat"]);
    assert_eq!((stored.status, stored.causes()), (1, before.causes()));
    assert_eq!(stored.tests().count(), before.tests().count());
    assert!(stored.json["notices"].to_string().contains("has changed since"));
}

#[test]
#[ignore = "builds a whole project"]
fn shop_has_three_findings_which_a_baseline_accepts_until_a_fourth_bug() {
    let shop = Project::copy("shop", "shop").cmake();
    let first = shop.test(&["build", BUDGET]);
    assert_three_findings(&first);
    let stored = shop.json("report", &["--all", "--store=build/.deadheat"]);
    assert_three_findings(&stored);
    assert_eq!(stored.causes(), first.causes());

    let (_, junit) = shop
        .0
        .run(&["report", "--all", "--store=build/.deadheat", "--format=junit"]);
    let count = |text: &str| junit.matches(text).count();
    assert_eq!(
        (count("<testcase "), count("<failure "), count("<error ")),
        (15, 3, 1),
        "{junit}"
    );
    let case = junit
        .split("<testcase ")
        .find(|case| case.contains("name=\"Account.CrossTransfer\""));
    assert!(
        case.unwrap().contains("l2(b.m)") && !junit.contains('\u{1b}'),
        "{junit}"
    );

    shop.0.write("known.json", &first.json.to_string());
    for source in ["src/shop.cpp", "tests/account_test.cpp", "tests/cache_test.cpp"] {
        shop.edit(source, |text| format!("// A comment moves every line.\n{text}"));
    }
    shop.rebuild();
    assert_one_new_result_hides_no_other(&shop, &first);
    let moved = shop.test(&["build", BUDGET, "--baseline=known.json"]);
    assert_eq!((moved.status, &*moved.with("findings")), (0, ""), "{:#}", moved.json);

    shop.edit("src/shop.cpp", |text| {
        text.replace("int v) { std", "int v) { hits++; std")
    });
    shop.rebuild();
    let fourth = shop.test(&["build", BUDGET, "--baseline=known.json", "--filter=Put|Transfer"]);
    assert_eq!((fourth.status, fourth.causes().len()), (1, 1), "{:#}", fourth.json);
    assert_eq!(fourth.with("findings"), "Cache.ParallelPut");
}

#[test]
#[ignore = "builds shop a second time"]
fn shop_has_the_same_findings_with_meson() {
    assert_three_findings(&Project::copy("shop", "shop-meson").meson().test(&["build", BUDGET]));
}

#[test]
#[ignore = "downloads and builds tokio and rayon"]
fn service_gives_one_report_for_both_crates() {
    let service = Project::copy("service", "service");
    let mut command = service.command(dist().join("bin/deadheat"), &["test", "--format=json"]);
    for variable in ["CC", "CXX", "RUSTFLAGS", "CARGO_TARGET_DIR"] {
        command.env_remove(variable);
    }
    let report = Report::of(command);
    assert_eq!((report.status, report.tests().count()), (1, 13), "{}", report.stderr);
    for group in ["store", "gateway"] {
        let has_findings = report
            .tests()
            .any(|test| test["group"] == group && test["status"] == "findings");
        assert!(has_findings, "{group}: {:#}", report.json["tests"]);
    }
    assert!(service.0.join("target/deadheat/store/store.sqlite").exists());
}
