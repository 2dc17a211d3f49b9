//! `cargo xtask cluster`: runs `deadheat test` and `deadheat scan` through a real Slurm, and compares the results with those on one
//! machine.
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
use daemons::{LocalSlurmCluster, NODE_NAMES, wait_until};

const SLURM_ENGINE_OPTIONS: [&str; 3] = ["--engine=slurm", "--shards=3", "--sbatch=--time=20"];

struct SlurmClusterChecks {
    cluster: LocalSlurmCluster,
    directory: PathBuf,
}

/// Starts a local Slurm cluster, and runs on it the built-in checks, or the command given after `--`.
pub fn run_cluster_subcommand(arguments: &[String]) -> Outcome {
    if !matches!(arguments, [] | [_, _, ..]) || arguments.first().is_some_and(|first| first != "--") {
        return Err("usage: cargo xtask cluster [-- COMMAND...]".into());
    }
    dependencies::for_cluster()?;
    let directory = layout::target().join("cluster");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir_all(&directory)?;
    let cluster = LocalSlurmCluster::start_all_daemons(&directory)?;
    if let [_, program, arguments @ ..] = arguments {
        let before = cluster.total_cpu_seconds();
        let ran = process::run(cluster.command_with_slurm_conf(program).args(arguments));
        eprintln!("{:.1} s of CPU, Slurm's included", cluster.total_cpu_seconds() - before);
        return Ok(ran?);
    }
    let mut checks = SlurmClusterChecks { cluster, directory };
    let suite = subjects::build_suite_and_test_args(&checks.directory)?;
    let whole = checks.compare_local_with_slurm("suite", &suite)?;
    checks.check_recovery_from_dead_node(&suite, &whole)?;
    checks.check_interrupt_and_resume(&suite, &whole)?;
    checks.check_fail_fast_cancels_shards(&suite)?;
    checks.compare_local_with_slurm("scan", &subjects::build_objects_and_scan_args(&checks.directory)?)?;
    Ok(())
}

fn check_and_report(holds: bool, what: &str) -> Outcome {
    match holds {
        true => {
            println!("ok   {what}");
            Ok(())
        }
        false => Err(format!("not true: {what}").into()),
    }
}

/// Extracts what must be equal in two JSON reports: the set of the findings' causes, and each test with its status, including duplicates.
fn findings_and_test_statuses(report: &Value) -> (BTreeSet<String>, Vec<String>) {
    let list = |key: &str| report[key].as_array().into_iter().flatten();
    let findings = list("findings").filter(|finding| finding["verdict"] != "suspected" || finding["confident"] == true);
    let tests = list("tests").map(|test| format!("{} {}", test["name"], test["status"]));
    (
        findings.map(|finding| finding["cause"].to_string()).collect(),
        tests.collect(),
    )
}

impl SlurmClusterChecks {
    /// Starts deadheat with the arguments `words` and `options`. Its store, JSON report and log are named after `name`.
    fn spawn_deadheat(&self, name: &str, words: &[String], options: &[&str]) -> Result<Child, Box<dyn Error>> {
        let mut tool: Command = self.cluster.command_with_slurm_conf(layout::dist().join(part::TOOL));
        tool.args(words).args(options).current_dir(&self.directory);
        tool.args(["--jobs=1", "--format=json", &format!("--output={name}.json")]);
        if words[0] != "scan" || !options.is_empty() {
            tool.args(["--store", name]);
        }
        let log = fs::File::create(self.directory.join(format!("{name}.log")))?;
        Ok(tool.stdin(Stdio::null()).stderr(log).spawn()?)
    }

    fn wait_for_json_report(&self, name: &str, mut tool: Child) -> Result<Value, Box<dyn Error>> {
        let status = tool.wait()?;
        let json = fs::read(self.directory.join(format!("{name}.json")));
        let json = json.map_err(|_| format!("{name} has no report ({status}); see {name}.log"))?;
        Ok(serde_json::from_slice(&json)?)
    }

    /// Runs a deadheat command on one machine and through Slurm, and checks that the results agree. Returns the report of the former.
    fn compare_local_with_slurm(&self, name: &str, words: &[String]) -> Result<Value, Box<dyn Error>> {
        let timed = |name: &str, options: &[&str]| -> Result<(Value, f64), Box<dyn Error>> {
            let before = self.cluster.total_cpu_seconds();
            let report = self.wait_for_json_report(name, self.spawn_deadheat(name, words, options)?)?;
            Ok((report, self.cluster.total_cpu_seconds() - before))
        };
        let (whole, alone) = timed(name, &[])?;
        let (merged, sharded) = timed(&format!("{name}-slurm"), &SLURM_ENGINE_OPTIONS)?;
        let (causes, overhead) = (
            findings_and_test_statuses(&whole).0.len(),
            (sharded / alone - 1.0) * 100.0,
        );
        println!(
            "{name}: {alone:.1} s of CPU on one machine, {sharded:.1} s in 3 shards with Slurm ({overhead:+.0} %)"
        );
        check_and_report(
            causes > 0 && findings_and_test_statuses(&merged) == findings_and_test_statuses(&whole),
            &format!("the {name} has the same {causes} findings through Slurm"),
        )?;
        Ok(whole)
    }

    /// Waits until this cluster node has been running a shard (one Slurm job of a deadheat command) for three seconds.
    fn wait_until_node_is_busy(&self, node: &str) -> Outcome {
        wait_until("a shard runs", || {
            Ok(self.cluster.list_jobs_in_states("RUNNING")?.contains(node))
        })?;
        std::thread::sleep(std::time::Duration::from_secs(3));
        check_and_report(
            self.cluster.list_jobs_in_states("RUNNING")?.contains(node),
            "a shard is under way",
        )
    }

    fn check_recovery_from_dead_node(&mut self, suite: &[String], whole: &Value) -> Outcome {
        let tool = self.spawn_deadheat("killed", suite, &SLURM_ENGINE_OPTIONS)?;
        self.wait_until_node_is_busy(NODE_NAMES[1])?;
        self.cluster.kill_node(NODE_NAMES[1]);
        let merged = self.wait_for_json_report("killed", tool)?;
        check_and_report(
            findings_and_test_statuses(&merged) == findings_and_test_statuses(whole)
                && merged["stats"]["complete"] == whole["stats"]["complete"],
            "a node that is killed loses nothing and doubles nothing",
        )?;
        self.cluster.start_node(NODE_NAMES[1])?;
        self.cluster.wait_until_nodes_are_idle()
    }

    fn check_interrupt_and_resume(&self, suite: &[String], whole: &Value) -> Outcome {
        let tool = self.spawn_deadheat("resumed", suite, &SLURM_ENGINE_OPTIONS)?;
        self.wait_until_node_is_busy(NODE_NAMES[0])?;
        kill(Pid::from_raw(tool.id() as i32), Signal::SIGINT)?;
        let partial = self.wait_for_json_report("resumed", tool)?;
        check_and_report(
            partial["stats"]["complete"] == false && self.cluster.list_jobs_in_states("PENDING,RUNNING")?.is_empty(),
            "Ctrl-C cancels the jobs and gives an incomplete report",
        )?;
        let mut tool = self.spawn_deadheat("resumed", suite, &SLURM_ENGINE_OPTIONS)?;
        self.wait_until_node_is_busy(NODE_NAMES[0])?;
        tool.kill()?;
        tool.wait()?;
        let merged =
            self.wait_for_json_report("resumed", self.spawn_deadheat("resumed", suite, &SLURM_ENGINE_OPTIONS)?)?;
        let log = fs::read_to_string(self.directory.join("resumed.log"))?;
        check_and_report(
            findings_and_test_statuses(&merged) == findings_and_test_statuses(whole) && !log.contains("submitted"),
            "the same command resumes, and takes over the jobs of a submitter that was killed",
        )
    }

    fn check_fail_fast_cancels_shards(&self, suite: &[String]) -> Outcome {
        let options = ["--engine=slurm", "--shards=12", "--fail-fast"];
        let merged = self.wait_for_json_report("fast", self.spawn_deadheat("fast", suite, &options)?)?;
        let is_cut = merged["stats"]["remaining"].to_string().contains("missing-shards");
        check_and_report(
            is_cut && !findings_and_test_statuses(&merged).0.is_empty(),
            "--fail-fast cancels the other shards",
        )
    }
}
