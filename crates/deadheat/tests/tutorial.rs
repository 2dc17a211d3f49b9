//! The commands of `docs/tutorial.md` do what it says.

mod programs;

use programs::{Place, text};
use std::path::Path;
use std::process::{Command, Stdio};

#[test]
fn the_tutorial_leads_to_a_verified_fix() {
    let place = Place::new("tutorial");
    place.write("bank.c", include_str!("../../../examples/bank.c"));
    let blocks = include_str!("../../../docs/tutorial.md").split("```sh\n").skip(1);
    let script: String = blocks.filter_map(|block| block.split("```").next()).collect();
    // A native run of the faulty bank may fail.
    let script = script.replace("\n./bank\n", "\n./bank || true\n");
    let tool = place.tool(&[]);
    let directory = Path::new(tool.get_program()).parent().unwrap();
    let mut shell = Command::new("sh");
    shell.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell.env(
        "PATH",
        format!("{}:{}", directory.display(), std::env::var("PATH").unwrap()),
    );
    shell
        .args(["-ec", &script])
        .current_dir(place.join("."))
        .stdin(Stdio::null());
    let output = shell.output().unwrap();
    let printed = text(&output);
    assert!(output.status.success(), "{printed}");
    for expected in [
        "harmful data race on global `entries`",
        "exit status 1",
        "nothing real found",
    ] {
        assert!(printed.contains(expected), "{expected}: {printed}");
    }
}
