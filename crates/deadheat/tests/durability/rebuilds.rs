//! `--filter` after a rebuild keeps the results of the other tests.

use super::project::{Project, STATUSES};

fn of_an_earlier_build(project: &Project) -> Vec<String> {
    let stored = project.stored();
    assert_eq!((stored.status, stored.statuses()), (Some(1), STATUSES.into()));
    let earlier = stored.tests().filter(|test| test["earlier_build"] == true);
    let names: Vec<String> = earlier.map(|test| test["name"].as_str().unwrap().into()).collect();
    assert_eq!(stored.is_complete(), names.is_empty());
    names
}

#[test]
fn the_other_results_stay_and_are_marked() {
    let project = Project::new("rebuild");
    project.run_tests(&[]);
    assert!(of_an_earlier_build(&project).is_empty());

    project.build_program("int another_build;");
    assert_eq!(project.run_tests(&["--filter=Locked"]).status, Some(0));
    assert_eq!(of_an_earlier_build(&project), ["Apples", "Single", "Beans"]);
    project.run_tests(&["--filter=Apples|Single|Beans"]);
    assert!(of_an_earlier_build(&project).is_empty());

    project.build_library(&["-O2"]);
    project.run_tests(&["--filter=Locked"]);
    assert_eq!(of_an_earlier_build(&project), ["Apples", "Single", "Beans"]);

    // A test that the new build no longer has is dropped.
    project.build_program("int a_third_build;");
    project
        .0
        .write("build/CTestTestfile.cmake", "add_test(Single ../tests single)");
    project.run_tests(&[]);
    let stored = project.stored();
    assert_eq!(
        (stored.status, stored.tests().count(), stored.is_complete()),
        (Some(0), 1, true)
    );
}
