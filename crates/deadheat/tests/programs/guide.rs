//! Runs the commands of a page of the manual.

use super::{Place, text};
use std::path::Path;
use std::process::{Command, Stdio};

/// The `sh` blocks of a page, as one script.
pub fn script(page: &str) -> String {
    let blocks = page.split("```sh\n").skip(1);
    blocks.filter_map(|block| block.split("```").next()).collect()
}

/// Runs a script with the tool on `PATH`. Every command must succeed. Returns what they printed.
pub fn run(place: &Place, script: &str) -> String {
    let tool = place.tool(&[]);
    let directory = Path::new(tool.get_program()).parent().unwrap();
    let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell.args(["-ec", script]).env("PATH", path);
    let output = shell
        .current_dir(place.join("."))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}
