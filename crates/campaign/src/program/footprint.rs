//! The footprint of a test: everything that its runs depended on, as names and one hash.
//!
//! This form covers the executable, the arguments, the standard input and the whole environment.

use deadheat_confirm::{Program, Stage};
use serde::{Deserialize, Serialize};

/// What some runs of a program used, and a hash of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footprint {
    digest: String,
}

impl Footprint {
    /// Whether the runs of `other` used nothing that those of this footprint did not.
    pub fn covers(&self, other: &Footprint) -> bool {
        self == other
    }
}

/// Makes and checks footprints.
#[derive(Debug, Default)]
pub struct Footprints {}

impl Footprints {
    /// All that the controlled runs of the stage have used so far; none if that cannot be known.
    pub fn of(&self, stage: &Stage) -> Option<Footprint> {
        self.now(&stage.program)
    }

    /// The footprint of the runs of both; none if either has changed.
    pub fn merged(&self, first: &Footprint, second: &Footprint, program: &Program) -> Option<Footprint> {
        self.now(program).filter(|now| now == first && now == second)
    }

    /// Whether everything in the footprint is as it was, for the program as it is now on disk.
    pub fn is_unchanged(&self, footprint: &Footprint, program: &Program) -> bool {
        self.now(program).as_ref() == Some(footprint)
    }

    fn now(&self, program: &Program) -> Option<Footprint> {
        let mut hash = blake3::Hasher::new();
        hash.update(&std::fs::read(&program.file).ok()?);
        hash.update(format!("{program:?}").as_bytes());
        let digest = hash.finalize().to_string();
        Some(Footprint { digest })
    }
}
