//! A project that is edited and built again, and the footprints of its programs.

use crate::programs::{Place, dist, text};
use deadheat_campaign::confirm::{End, Program, Stage, StageOptions};
use deadheat_campaign::program::footprint::{DependencyFootprint, FootprintCalculator};
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::process::Command;

pub struct Project {
    pub place: Place,
    pub footprints: FootprintCalculator,
}

/// A program, and the footprint that its runs had.
pub struct Test {
    pub program: Program,
    pub footprint: DependencyFootprint,
}

impl Project {
    pub fn new(name: &str, files: &[(&str, &str)]) -> Project {
        let place = Place::new(&format!("footprint-{name}"));
        for (name, text) in files {
            place.write(name, text);
        }
        let footprints = FootprintCalculator::default();
        Project { place, footprints }
    }

    /// Runs a shell command that has deadheat in its path.
    pub fn shell(&self, command: &str) {
        let script = format!("set -e; PATH=$0:$PATH; {command}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(dist().join("bin"));
        let output = shell
            .current_dir(self.place.join(""))
            .env_remove("RUSTFLAGS")
            .output()
            .unwrap();
        assert!(output.status.success(), "{command}: {}", text(&output));
    }

    pub fn edit(&self, file: &str, from: &str, to: &str) {
        let text = std::fs::read_to_string(self.place.join(file)).unwrap();
        assert!(text.contains(from), "{file} has no `{from}`");
        self.place.write(file, &text.replacen(from, to, 1));
    }

    /// The program of a command line whose first word is relative to the project.
    pub fn program(&self, command: &str) -> Program {
        let mut words = command.split(' ');
        let file = self.place.join(words.next().unwrap());
        let variables = [("PATH", "/usr/bin:/bin"), ("GITHUB_RUN_ID", "1"), ("MODE", "s3cret")];
        Program {
            directory: self.place.join("").canonicalize().unwrap(),
            environment: variables.map(|(name, value)| (name.into(), value.into())).into(),
            ..Program::find(file.as_os_str(), words.map(Into::into).collect()).unwrap()
        }
    }

    /// The footprint of one detection run.
    pub fn first_run(&self, program: &Program) -> Option<DependencyFootprint> {
        let stage = stage(program);
        let plan = Plan::new(Mode::Granules { per_signature: 0 }, Policy::Fifo);
        let run = stage.executor().run(&plan).unwrap();
        assert_eq!(run.end, End::Exit(0), "{:?}: {}", program.args, run.stderr.text());
        self.footprints.footprint_of_runs(&stage)
    }

    pub fn test(&self, command: &str) -> Test {
        let program = self.program(command);
        let footprint = self.first_run(&program);
        let footprint = footprint.unwrap_or_else(|| panic!("`{command}` has no footprint"));
        let test = Test { program, footprint };
        assert!(self.keeps(&test), "`{command}` changes by itself");
        test
    }

    pub fn keeps(&self, test: &Test) -> bool {
        self.footprints.is_unchanged(&test.footprint, &test.program)
    }

    /// Asserts that a change affects the test of the first command, and not those of the others.
    #[track_caller]
    pub fn affects(&self, command: &str, others: &[&str], change: impl FnOnce()) {
        let test = self.test(command);
        let others: Vec<Test> = others.iter().map(|command| self.test(command)).collect();
        change();
        assert!(!self.keeps(&test), "`{command}` keeps its footprint");
        for other in others {
            assert!(self.keeps(&other), "{:?} loses its footprint", other.program.args);
        }
    }
}

pub fn stage(program: &Program) -> Stage {
    Stage::new(program.clone(), StageOptions::default()).unwrap()
}

/// The same program with another value of a variable.
pub fn with_variable(program: &Program, name: &str, value: &str) -> Program {
    let mut program = program.clone();
    program.environment.retain(|(known, _)| known != name);
    program.environment.push((name.into(), value.into()));
    program
}
