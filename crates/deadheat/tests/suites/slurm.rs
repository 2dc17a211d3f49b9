//! `--engine slurm` against stand-ins for Slurm's commands. `cargo xtask cluster` uses the real ones.

use super::project::{Project, Report};
use super::shards::{QUICK, TESTS, findings, project, statuses, suite};
use std::os::unix::fs::PermissionsExt;

/// Runs each task at once. A file `kill-I` kills task I once, and `hold-I` keeps it from starting.
const SBATCH: &str = r#"#!/bin/sh
here=$PWD; echo "$*" >> submitted
while [ "${1##*/}" != run.sh ]; do
    case $1 in --array=*) tasks=$(echo "${1#*=}" | tr ',-' '\n ' | xargs -L1 seq) ;; --chdir) cd "$2" ;; esac; shift
done
[ -n "$tasks" ] || sh "$@" > logs/merge.log 2>&1
for task in $tasks; do
    if [ -e "$here/hold-$task" ] || [ -e "$here/cancelled" ]; then continue; fi
    if rm "$here/kill-$task" 2> /dev/null; then touch logs/$task.running; continue; fi
    PROJECT=$here SLURM_ARRAY_JOB_ID=7 SLURM_ARRAY_TASK_ID=$task sh "$@" >> logs/$task.log 2>&1
done
echo '7;cluster'
"#;

fn submit(project: &Project, options: &[&str]) -> (Report, Vec<String>) {
    project.0.write("submitted", "");
    let engine = ["test", "--format=json", "--engine=slurm", "--shards=3"];
    let mut command = project.0.tool(&[&engine[..], &TESTS, &QUICK, options].concat());
    let path = format!("{}:{}", project.0.join("").display(), std::env::var("PATH").unwrap());
    command.env("PATH", path);
    let report = Report::of(command);
    let submitted = std::fs::read_to_string(project.0.join("submitted")).unwrap();
    (report, submitted.lines().map(String::from).collect())
}

fn arrays(submitted: &[String]) -> Vec<&str> {
    let words = submitted.iter().flat_map(|line| line.split(' '));
    words.filter_map(|word| word.strip_prefix("--array=")).collect()
}

fn install(project: &Project, commands: [(&str, &str); 3]) {
    for (name, script) in commands {
        let executable = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(project.0.write(name, script), executable).unwrap();
    }
}

#[test]
fn every_command_names_the_clusters_of_the_jobs() {
    let project = project("slurm-clusters");
    // The array goes to the second cluster. The merge job is refused, so the array is cancelled.
    let sbatch = "#!/bin/sh\necho sbatch $* >> calls\ncase $* in *--array=*) echo '7;west' ;; *) exit 1 ;; esac\n";
    let squeue = "#!/bin/sh\necho squeue $* >> calls\necho 'CLUSTER: east'\necho 'CLUSTER: west'\n";
    let scancel = "#!/bin/sh\necho scancel $* >> calls\n";
    install(&project, [("sbatch", sbatch), ("squeue", squeue), ("scancel", scancel)]);
    let path = format!("{}:{}", project.0.join("").display(), std::env::var("PATH").unwrap());
    for (options, variable) in [
        (&["--sbatch=-M", "--sbatch=east,west"][..], "north"),
        (&[], "east,west"),
    ] {
        let log = project.0.write("calls", "");
        let mut command = project.0.tool(&["test", "./single", "--engine=slurm", "--shards=1"]);
        command
            .args(options)
            .env("PATH", &path)
            .env("SBATCH_CLUSTERS", variable);
        assert_eq!(command.output().unwrap().status.code(), Some(3));
        let log = std::fs::read_to_string(log).unwrap();
        let [squeue, _array, merge, cancel_merge, cancel_array] = log.lines().collect::<Vec<_>>()[..] else {
            panic!("{log}");
        };
        assert!(
            merge.contains("afterany:7") && merge.contains("--clusters=west "),
            "{log}"
        );
        for call in [squeue, cancel_merge, cancel_array] {
            assert!(call.contains(" --clusters=east,west "), "{log}");
        }
    }
}

#[test]
fn killed_tasks_are_submitted_again_and_the_same_command_resumes() {
    let project = project("slurm");
    let scancel = "#!/bin/sh\necho $* > $PROJECT/cancelled\n";
    install(
        &project,
        [("sbatch", SBATCH), ("squeue", "#!/bin/sh\n"), ("scancel", scancel)],
    );
    let whole = suite(&project, &["--store=whole"]);
    project.0.write("kill-1", "");
    let held = project.0.write("hold-3", "");
    let options = ["--sbatch=--time=5", "--shard-times=.deadheat"];
    let (partial, submitted) = submit(&project, &options);
    assert_eq!(arrays(&submitted), ["1-3", "1-1"]);
    assert!(submitted.iter().all(|line| line.contains("--time=5")));
    assert!(submitted[1].contains("--dependency=afterany:7 "), "{submitted:?}");
    assert!(!partial.is_complete() && partial.json["notices"][0] == "shard 3 of 3 is missing");

    // The store has times by now, which must not change the split.
    std::fs::remove_file(held).unwrap();
    let (resumed, submitted) = submit(&project, &options);
    assert_eq!(arrays(&submitted), ["3-3"]);
    assert_eq!((resumed.status, resumed.is_complete()), (1, true), "{}", resumed.stderr);
    assert_eq!(
        (findings(&resumed), statuses(&resumed)),
        (findings(&whole), statuses(&whole))
    );

    let (first, _) = submit(&project, &["--fail-fast", "--store=fast"]);
    assert_eq!(std::fs::read_to_string(project.0.join("cancelled")).unwrap(), "7\n");
    assert_eq!((first.status, first.causes().len(), first.is_complete()), (1, 1, false));
}
