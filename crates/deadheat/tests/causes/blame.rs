//! A report leads with the statements that cause a failure, under their source names.

use crate::programs::Place;

#[test]
fn a_window_inside_a_dependency_is_shown_there() {
    let place = Place::new("blame-dependency");
    std::fs::create_dir(place.join("vendor")).unwrap();
    place.write("vendor/tickets.h", include_str!("subjects/vendor/tickets.h"));
    place.build("desk", include_str!("subjects/counter_desk.c"));
    let (status, report) = place.run(&["hunt", "./desk"]);
    assert_eq!(status, 1, "{report}");
    let help = report
        .lines()
        .find(|line| line.contains("another thread runs inside `take_ticket`"));
    assert!(
        help.is_some_and(|help| help.contains("tickets.h:7:") && help.contains("tickets.h:8:")),
        "{report}"
    );
}

#[test]
fn no_format_shows_a_mangled_name_with_a_requires_clause() {
    let place = Place::new("blame-requires");
    let source = include_str!("subjects/requires_clause_name.cpp");
    place.build_with("c++", "sum.cpp", source, &["-std=c++20"]);
    assert_eq!(place.run(&["hunt", "--store", "store", "./sum"]).0, 1);
    for format in ["human", "json", "sarif", "junit", "html"] {
        let (_, report) = place.run(&["report", "--store", "store", "--format", format]);
        let mangled = report
            .lines()
            .find(|line| line.contains("_Z") && line.contains("9add_twice"));
        assert!(
            report.contains("add_twice") && mangled.is_none(),
            "{format}: {mangled:?}"
        );
    }
}
