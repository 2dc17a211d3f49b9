//! `cargo xtask cluster`: runs a suite and a scan through a real Slurm, and compares them with runs on one machine.
//!
//! It needs root, as Slurm's daemons do. The cluster's files and logs stay in `target/cluster`.

mod daemons;
mod subjects;

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::layout::{self, part};
use crate::{Outcome, dependencies, process};
use daemons::{Cluster, NODES, wait_until};

const SLURM: [&str; 3] = ["--engine=slurm", "--shards=3", "--sbatch=--time=20"];

struct Checks {
    cluster: Cluster,
    directory: PathBuf,
}

/// Starts the cluster, and runs the checks or the command behind `--`.
pub fn run(arguments: &[String]) -> Outcome {
    if !matches!(arguments, [] | [_, _, ..]) || arguments.first().is_some_and(|first| first != "--") {
        return Err("usage: cargo xtask cluster [-- COMMAND...]".into());
    }
    dependencies::for_cluster()?;
    let directory = layout::target().join("cluster");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir_all(&directory)?;
    let cluster = Cluster::start(&directory)?;
    if let [_, program, arguments @ ..] = arguments {
        let before = cluster.cpu_seconds();
        let ran = process::run(cluster.command(program).args(arguments));
        eprintln!("{:.1} s of CPU, Slurm's included", cluster.cpu_seconds() - before);
        return Ok(ran?);
    }
    let mut checks = Checks { cluster, directory };
    let suite = subjects::suite(&checks.directory)?;
    let whole = checks.compare("suite", &suite)?;
    checks.kill_a_node(&suite, &whole)?;
    checks.interrupt_and_resume(&suite, &whole)?;
    checks.fail_fast(&suite)?;
    checks.compare("scan", &subjects::scan(&checks.directory)?)?;
    Ok(())
}

fn require(holds: bool, what: &str) -> Outcome {
    match holds {
        true => {
            println!("ok   {what}");
            Ok(())
        }
        false => Err(format!("not true: {what}").into()),
    }
}

/// Extracts what must be equal in two JSON reports: the set of the findings' causes, and each test with its status, including duplicates.
fn results(report: &Value) -> (BTreeSet<String>, Vec<String>) {
    let list = |key: &str| report[key].as_array().into_iter().flatten();
    let findings = list("findings").filter(|finding| finding["verdict"] != "suspected" || finding["confident"] == true);
    let tests = list("tests").map(|test| format!("{} {}", test["name"], test["status"]));
    (
        findings.map(|finding| finding["cause"].to_string()).collect(),
        tests.collect(),
    )
}

impl Checks {
    /// Starts deadheat with a store and a report of this name.
    fn start(&self, name: &str, words: &[String], options: &[&str]) -> Result<Child, Box<dyn Error>> {
        let mut tool: Command = self.cluster.command(layout::dist().join(part::TOOL));
        tool.args(words).args(options).current_dir(&self.directory);
        tool.args(["--jobs=1", "--format=json", &format!("--output={name}.json")]);
        if words[0] != "scan" || !options.is_empty() {
            tool.args(["--store", name]);
        }
        let log = fs::File::create(self.directory.join(format!("{name}.log")))?;
        Ok(tool.stdin(Stdio::null()).stderr(log).spawn()?)
    }

    fn report(&self, name: &str, mut tool: Child) -> Result<Value, Box<dyn Error>> {
        let status = tool.wait()?;
        let json = fs::read(self.directory.join(format!("{name}.json")));
        let json = json.map_err(|_| format!("{name} has no report ({status}); see {name}.log"))?;
        Ok(serde_json::from_slice(&json)?)
    }

    /// Runs a deadheat command on one machine and through Slurm, and checks that the results agree. Returns the report of the former.
    fn compare(&self, name: &str, words: &[String]) -> Result<Value, Box<dyn Error>> {
        let timed = |name: &str, options: &[&str]| -> Result<(Value, f64), Box<dyn Error>> {
            let before = self.cluster.cpu_seconds();
            let report = self.report(name, self.start(name, words, options)?)?;
            Ok((report, self.cluster.cpu_seconds() - before))
        };
        let (whole, alone) = timed(name, &[])?;
        let (merged, sharded) = timed(&format!("{name}-slurm"), &SLURM)?;
        let (causes, overhead) = (results(&whole).0.len(), (sharded / alone - 1.0) * 100.0);
        println!(
            "{name}: {alone:.1} s of CPU on one machine, {sharded:.1} s in 3 shards with Slurm ({overhead:+.0} %)"
        );
        require(
            causes > 0 && results(&merged) == results(&whole),
            &format!("the {name} has the same {causes} findings through Slurm"),
        )?;
        Ok(whole)
    }

    /// Waits until a node has worked on a shard for a while.
    fn wait_for_work(&self, node: &str) -> Outcome {
        wait_until("a shard runs", || Ok(self.cluster.jobs("RUNNING")?.contains(node)))?;
        std::thread::sleep(std::time::Duration::from_secs(3));
        require(self.cluster.jobs("RUNNING")?.contains(node), "a shard is under way")
    }

    fn kill_a_node(&mut self, suite: &[String], whole: &Value) -> Outcome {
        let tool = self.start("killed", suite, &SLURM)?;
        self.wait_for_work(NODES[1])?;
        self.cluster.kill_node(NODES[1]);
        let merged = self.report("killed", tool)?;
        require(
            results(&merged) == results(whole) && merged["stats"]["complete"] == whole["stats"]["complete"],
            "a node that is killed loses nothing and doubles nothing",
        )?;
        self.cluster.start_node(NODES[1])?;
        self.cluster.wait_for_nodes()
    }

    fn interrupt_and_resume(&self, suite: &[String], whole: &Value) -> Outcome {
        let tool = self.start("resumed", suite, &SLURM)?;
        self.wait_for_work(NODES[0])?;
        kill(Pid::from_raw(tool.id() as i32), Signal::SIGINT)?;
        let partial = self.report("resumed", tool)?;
        require(
            partial["stats"]["complete"] == false && self.cluster.jobs("PENDING,RUNNING")?.is_empty(),
            "Ctrl-C cancels the jobs and gives an incomplete report",
        )?;
        let mut tool = self.start("resumed", suite, &SLURM)?;
        self.wait_for_work(NODES[0])?;
        tool.kill()?;
        tool.wait()?;
        let merged = self.report("resumed", self.start("resumed", suite, &SLURM)?)?;
        let log = fs::read_to_string(self.directory.join("resumed.log"))?;
        require(
            results(&merged) == results(whole) && !log.contains("submitted"),
            "the same command resumes, and takes over the jobs of a submitter that was killed",
        )
    }

    fn fail_fast(&self, suite: &[String]) -> Outcome {
        let options = ["--engine=slurm", "--shards=12", "--fail-fast"];
        let merged = self.report("fast", self.start("fast", suite, &options)?)?;
        let is_cut = merged["stats"]["remaining"].to_string().contains("missing-shards");
        require(
            is_cut && !results(&merged).0.is_empty(),
            "--fail-fast cancels the other shards",
        )
    }
}
