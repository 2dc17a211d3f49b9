//! A private Slurm cluster on loopback: munge, a controller and three nodes, with all files in one directory.
//!
//! This process adopts orphans, so that every process of the cluster stays its descendant. That is how their CPU time is
//! counted, and how they are found when a node or the cluster is ended.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::{Outcome, process};

pub const NODE_NAMES: [&str; 3] = ["node1", "node2", "node3"];
/// Clock ticks in a second, as `/proc` counts them.
const CLOCK_TICKS_PER_SECOND: f64 = 100.0;

/// A running local Slurm cluster. Dropping it kills all its processes.
pub struct LocalSlurmCluster {
    directory: PathBuf,
    nodes: BTreeMap<&'static str, i32>,
}

/// A process as `/proc` shows it.
struct ProcessStat {
    parent: i32,
    /// The CPU time in clock ticks of the process, and of the children that it has waited for.
    ticks: u64,
}

impl LocalSlurmCluster {
    pub fn start_all_daemons(directory: &Path) -> Result<LocalSlurmCluster, Box<dyn Error>> {
        nix::sys::prctl::set_child_subreaper(true)?;
        let mut cluster = LocalSlurmCluster {
            directory: directory.into(),
            nodes: BTreeMap::new(),
        };
        fs::write(directory.join("slurm.conf"), slurm_conf_text(directory)?)?;
        let key = directory.join("munge.key");
        process::run(Command::new("/usr/sbin/mungekey").arg("--keyfile").arg(&key))?;
        let files = ["socket", "key-file", "pid-file", "seed-file"].into_iter();
        let files = files.zip(["socket", "key", "pid", "seed"]);
        let files = files.map(|(option, suffix)| format!("--{option}={}/munge.{suffix}", directory.display()));
        cluster.spawn_daemon(
            "munged",
            ["--foreground".into(), "--force".into()].into_iter().chain(files),
        )?;
        wait_until("munge runs", || Ok(directory.join("munge.socket").exists()))?;
        cluster.spawn_daemon("slurmctld", ["-D".into(), "-c".into()])?;
        NODE_NAMES.into_iter().try_for_each(|node| cluster.start_node(node))?;
        cluster.wait_until_nodes_are_idle()?;
        Ok(cluster)
    }

    /// A command for `program` whose environment makes Slurm's tools use this cluster.
    pub fn command_with_slurm_conf(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env("SLURM_CONF", self.directory.join("slurm.conf"));
        command
    }

    fn spawn_daemon(&self, name: &str, arguments: impl IntoIterator<Item = String>) -> Result<i32, Box<dyn Error>> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join(format!("{name}.log")))?;
        let mut daemon = self.command_with_slurm_conf(Path::new("/usr/sbin").join(name));
        daemon.args(arguments).stdin(Stdio::null()).stderr(log.try_clone()?);
        Ok(daemon.stdout(log).spawn()?.id() as i32)
    }

    pub fn start_node(&mut self, node: &'static str) -> Outcome {
        let pid = self.spawn_daemon("slurmd", ["-D", "-N", node].map(String::from))?;
        self.nodes.insert(node, pid);
        Ok(())
    }

    pub fn wait_until_nodes_are_idle(&self) -> Outcome {
        wait_until("all nodes are idle", || {
            let states = self
                .command_with_slurm_conf("sinfo")
                .args(["--noheader", "--Node", "--format=%T"])
                .output()?;
            Ok(states.stdout == "idle\n".repeat(NODE_NAMES.len()).as_bytes())
        })
    }

    /// The name and node of each job in the queue that is in one of these states.
    pub fn list_jobs_in_states(&self, states: &str) -> Result<String, String> {
        process::output(self.command_with_slurm_conf("squeue").args([
            "--noheader",
            "--format=%j %N",
            "--states",
            states,
        ]))
    }

    /// Kills a node's daemon and all that runs on it, as a power cut would.
    pub fn kill_node(&mut self, node: &str) {
        let all = descendant_processes();
        let variable = format!("SLURMD_NODENAME={node}");
        let is_of_job = |pid: &i32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            environment
                .split(|byte| *byte == 0)
                .any(|entry| entry == variable.as_bytes())
        };
        let of_jobs: Vec<i32> = all.keys().copied().filter(is_of_job).collect();
        // A job's parent is its slurmstepd, which must not live to report the job's end.
        let parents = of_jobs.iter().map(|pid| all[pid].parent);
        let parents = parents.filter(|pid| all.contains_key(pid) && !of_jobs.contains(pid));
        let first: Vec<i32> = self.nodes.remove(node).into_iter().chain(parents).collect();
        first.into_iter().chain(of_jobs).for_each(kill_process);
    }

    /// The CPU seconds of all processes that this one has started so far, the daemons included.
    pub fn total_cpu_seconds(&self) -> f64 {
        while waitpid(None, Some(WaitPidFlag::WNOHANG)).is_ok_and(|status| status != WaitStatus::StillAlive) {}
        let own = read_process_stat(std::process::id() as i32);
        descendant_processes()
            .values()
            .chain(&own)
            .map(|process| process.ticks)
            .sum::<u64>() as f64
            / CLOCK_TICKS_PER_SECOND
    }
}

impl Drop for LocalSlurmCluster {
    fn drop(&mut self) {
        // A process may start another while they are being ended.
        while !descendant_processes().is_empty() {
            descendant_processes().into_keys().for_each(kill_process);
            let _ = waitpid(None, None);
        }
    }
}

fn kill_process(pid: i32) {
    // It may have ended by itself.
    let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
}

/// Waits for a condition, for at most three minutes.
pub fn wait_until(what: &str, mut holds: impl FnMut() -> Result<bool, Box<dyn Error>>) -> Outcome {
    let deadline = Instant::now() + Duration::from_secs(180);
    while !holds()? {
        if Instant::now() > deadline {
            return Err(format!("gave up waiting until {what}").into());
        }
        std::thread::sleep(Duration::from_millis(250));
    }
    Ok(())
}

fn read_process_stat(pid: i32) -> Option<ProcessStat> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    Some(ProcessStat {
        parent: fields.get(1)?.parse().ok()?,
        ticks: fields
            .get(11..15)?
            .iter()
            .filter_map(|ticks| ticks.parse::<u64>().ok())
            .sum(),
    })
}

fn descendant_processes() -> BTreeMap<i32, ProcessStat> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut all: BTreeMap<i32, ProcessStat> = pids.filter_map(|pid| Some((pid, read_process_stat(pid)?))).collect();
    let (mut found, mut parents) = (BTreeMap::new(), vec![std::process::id() as i32]);
    while let Some(parent) = parents.pop() {
        for (pid, child) in all.extract_if(.., |_, process| process.parent == parent) {
            parents.push(pid);
            found.insert(pid, child);
        }
    }
    found
}

/// The text of `slurm.conf`. Timeouts are short, so that a dead node is noticed and its jobs start again within seconds.
fn slurm_conf_text(directory: &Path) -> Result<String, Box<dyn Error>> {
    let listeners: Result<Vec<TcpListener>, _> = (0..=NODE_NAMES.len())
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect();
    let ports: Result<Vec<u16>, std::io::Error> = listeners?.iter().map(|free| Ok(free.local_addr()?.port())).collect();
    let (ports, directory) = (ports?, directory.display());
    let mut text = format!(
        "ClusterName=deadheat
SlurmctldHost=localhost(127.0.0.1)
SlurmctldPort={}
CommunicationParameters=NoInAddrAny,NoCtldInAddrAny
AuthInfo=socket={directory}/munge.socket,cred_expire=5
StateSaveLocation={directory}/state
SlurmctldPidFile={directory}/slurmctld.pid
SlurmdSpoolDir={directory}/%n
SlurmdPidFile={directory}/%n.pid
ProctrackType=proctrack/linuxproc
MailProg=/bin/true
SlurmdTimeout=12
MessageTimeout=5
ReturnToService=2
SchedulerParameters=batch_sched_delay=0,sched_interval=2
SlurmdParameters=config_overrides
",
        ports[0]
    );
    for (node, port) in NODE_NAMES.iter().zip(&ports[1..]) {
        text += &format!("NodeName={node} NodeHostname=localhost NodeAddr=127.0.0.1 Port={port} CPUs=1\n");
    }
    Ok(text + "PartitionName=all Nodes=ALL Default=YES State=UP\n")
}
