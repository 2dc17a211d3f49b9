//! Infers which lock protects a variable or field, from the locks that its accesses hold.

use super::GroupedAccess;
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::Site;
use crate::domain::guard::{Guard, GuardName};
use crate::domain::relative_lockset::Mode;
use crate::warnings::evidence::LockingRule;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

#[derive(Default)]
struct AccessesUnderLock<'a> {
    lines: FxHashSet<u32>,
    writing: FxHashSet<u32>,
    roots: FxHashSet<usize>,
    /// A write that holds the lock exclusively.
    write: Option<GroupedAccess<'a>>,
}

/// An inferred locking rule, and the source lines that hold its lock in at least one calling context.
pub(super) struct InferredLockingRule {
    pub rule: LockingRule,
    pub lines: FxHashSet<u32>,
    /// The number of source lines that write under the lock, and the number of all lines that write.
    pub writes: [usize; 2],
}

/// Infers the protecting lock as the one held on the most source lines. A lock that one thread holds for a long time covers many accesses
/// by accident, so more than one thread must hold it, and some write must hold it in a critical section. That write must hold it in all
/// contexts: a wrong target of an indirect call may return with a lock, which then seems held in some contexts of much unrelated code.
pub(super) fn infer_protecting_lock(
    found: &TopDown,
    accesses: &[GroupedAccess<'_>],
    is_in_section: &dyn Fn(&GroupedAccess<'_>) -> bool,
) -> Option<InferredLockingRule> {
    let mut always: FxHashMap<Site, Vec<&GuardName>> = FxHashMap::default();
    for access in accesses.iter().filter(|access| access.is_write()) {
        let names = || access.class.guards.iter().map(|guard| &guard.name).collect();
        let held = always.entry(access.instruction_site()).or_insert_with(names);
        held.retain(|lock| is_lock_held(access, lock));
    }
    let mut locks: BTreeMap<&GuardName, AccessesUnderLock<'_>> = BTreeMap::new();
    for access in accesses {
        for Guard { name, mode } in access.class.guards.iter() {
            let holders = locks.entry(name).or_default();
            holders.lines.insert(access.line);
            holders.roots.insert(access.class.root);
            if access.is_write() && *mode == Mode::Exclusive {
                holders.writing.insert(access.line);
                let is_example = || always[&access.instruction_site()].contains(&name) && is_in_section(access);
                holders.write = holders.write.or_else(|| is_example().then_some(*access));
            }
        }
    }
    let is_shared = |roots: &FxHashSet<usize>| roots.len() > 1 || roots.iter().any(|root| found.roots[*root].many);
    let rules = locks
        .into_iter()
        .filter(|(_, holders)| holders.write.is_some() && is_shared(&holders.roots));
    let (lock, holders) =
        rules.max_by_key(|(lock, holders)| (holders.lines.len(), is_lock_of_accessed_object(lock)))?;
    let write = holders.write?;
    let count = |counts: fn(&&GroupedAccess<'_>) -> bool| {
        let lines = accesses.iter().filter(counts).map(|access| access.line);
        lines.collect::<FxHashSet<_>>().len()
    };
    Some(InferredLockingRule {
        rule: LockingRule {
            lock: lock.clone(),
            example: (write.class.clone(), write.instruction_site()),
            holding: holders.lines.len(),
            total: count(|_| true),
            counts_writes: false,
        },
        writes: [holders.writing.len(), count(|access| access.is_write())],
        lines: holders.lines,
    })
}

/// Whether the lock is part of the accessed object, or is reached through a pointer in it.
pub(super) fn is_lock_of_accessed_object(lock: &GuardName) -> bool {
    matches!(lock, GuardName::Relative(_))
}

pub(super) fn is_lock_held(access: &GroupedAccess<'_>, lock: &GuardName) -> bool {
    access.class.guards.iter().any(|guard| guard.name == *lock)
}
