//! The integration tests of the scheduling policies.

mod aba;
mod determinism;
mod exhaustive;
mod figures;
mod race_directed;
mod repeated_loads;
mod sampling;
mod short_way;
mod tiny;
