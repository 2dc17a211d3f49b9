//! `deadheat.toml`.

use super::project::{BUDGET, Project};

#[test]
fn overrides_beat_defaults_and_the_command_line_beats_both() {
    let project = Project::copy("fixtures", "configuration").cmake();
    let configure = |text: &str| project.0.write("deadheat.toml", text);
    project.0.write("races.supp", "race:work\n");
    project.0.write("empty.supp", "");

    configure("\u{feff}budget = \"60s\"\r\nskip = [\"^plain\", \"gone\"]\r\n");
    let first = project.test(&["build"]);
    assert_eq!((first.status, &*first.with("skipped")), (1, "cleanup|plain|setup"));
    assert!(first.json["notices"].to_string().contains("`gone`"), "{first:#?}");
    project.0.write("known.json", &first.json.to_string());

    let status = |arguments: &[&str]| project.test(&[&["build", "--filter=uses"], arguments].concat()).status;
    for (top, own) in [
        ("suppressions = \"races.supp\"", ""),
        ("baseline = \"known.json\"", ""),
        ("suppressions = \"empty.supp\"", "suppressions = \"races.supp\""),
        ("", "baseline = \"known.json\""),
    ] {
        configure(&format!(
            "budget = \"60s\"\n{top}\n[[override]]\nfilter = \"^uses$\"\n{own}"
        ));
        assert_eq!(status(&[]), 0, "{top}; {own}");
    }
    assert_eq!(status(&["--no-config", BUDGET]), 1);

    configure("budget = \"60s\"\n[[override]]\nfilter = \"uses\"\nbudget = \"1ms\"\nsuppressions = \"races.supp\"");
    assert_eq!((status(&[]), status(&["--require-complete"])), (0, 3));
    assert_eq!(status(&[BUDGET, "--suppressions=empty.supp"]), 1);

    configure("\nsupressions = \"races.supp\"");
    for arguments in [&["test", "build"][..], &["hunt", "--", "build/t", "plain"]] {
        let (status, output) = project.0.run(arguments);
        assert!(
            status == 2 && output.contains("deadheat.toml:2: unknown key `supressions`; did you mean `suppressions`?"),
            "{output}"
        );
    }
}
