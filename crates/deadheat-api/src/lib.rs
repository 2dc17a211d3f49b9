//! Generated tests for concurrent data structures. List a constructor and operations:
//!
//! ```
//! use deadheat_api::{Payload, Test};
//! use std::{collections::VecDeque, sync::Mutex};
//!
//! Test::new(|| Mutex::new(VecDeque::new()))
//!     .op_with("push", |queue, item: Payload| queue.lock().unwrap().push_back(item))
//!     .op("pop", |queue| queue.lock().unwrap().pop_front())
//!     .run();
//! ```
//!
//! `cargo deadheat test` generates scenarios from them and searches the schedules of each. It reports data races, crashes and panics,
//! results that no serial order of the calls gives, calls that stay blocked, and a [`Payload`] that is dropped twice or never.
//! Under `cargo test`, the same test is a short stress test.
//!
//! # References
//!
//! Operations get `'static` references, so that results, guards and futures can borrow without annotations. **Such a reference is valid
//! only until its call returns, or its guard or future is dropped.** Do not store it anywhere else.

mod argument;
mod builder;
mod definition;
mod execution;
mod future;
mod hooks;
mod log;
mod model;
mod native;
mod payload;
#[doc(hidden)]
pub mod protocol;
mod request;
mod serial;

pub use argument::{Argument, Numbers};
pub use builder::{Guard, Handle, Test};
pub use model::Model;
pub use payload::Payload;
pub use protocol::description::Domain;
