//! Functions whose entry and exits rest: their NOPs are back while their instances can tell nothing new.
//!
//! An *era* of a thread lasts while its clock stays the same; locks do not end it. An instance that begins without a lock
//! and ends in the same era is concurrent with all that any other instance of that era is. So a function that has had one,
//! and is called often, rests while that thread runs in that era, or another of which the same holds. It does not while
//! the running thread has a frame of it, whose exit would go unseen. An instance that began while its function rested, and
//! ends when it does no more, began in that era, and is taken to have held no lock.
//!
//! Cost: a write to the code for each site, at most once in [`INSTANCES`] instances; at a switch, the functions that rest
//! and the frames of the thread.

use super::Now;
use crate::site::Switch;
use crate::thread::FixedState;
use alloc::vec::Vec;
use core::ops::Range;
use deadheat_model::ThreadId;
use hashbrown::HashMap;

/// So many instances end at an exit before its function may rest.
pub const INSTANCES: i32 = 1024;

/// A thread's own epoch, and the number of what it knows of the others.
pub type Era = (u32, u32);

#[derive(Default)]
struct Function {
    sites: Vec<Switch>,
    rests: bool,
}

/// The measured functions, by their numbers.
#[derive(Default)]
pub struct Resting {
    functions: Vec<Function>,
    /// Those that rest; some may have been woken since.
    rest: Vec<u32>,
    /// The thread and era in which all of these may.
    valid: Option<(ThreadId, Era)>,
    /// How an instance began for which a function rested last in a thread.
    instances: HashMap<(ThreadId, u32), Now, FixedState>,
}

impl Resting {
    /// An entry or exit of a function.
    pub fn add(&mut self, function: u32, site: Switch) {
        let function = function as usize;
        if self.functions.len() <= function {
            self.functions.resize_with(function + 1, Function::default);
        }
        self.functions[function].sites.push(site);
    }

    /// Code in these ranges was unloaded.
    pub fn forget(&mut self, gone: &[Range<u64>]) {
        for function in &mut self.functions {
            function
                .sites
                .retain(|site| !gone.iter().any(|range| range.contains(&site.at)));
        }
    }

    /// Whether any function may rest.
    #[inline(always)]
    pub fn any(&self) -> bool {
        !self.rest.is_empty()
    }

    /// Lets a function rest, of which an instance that began so has just ended in the same era.
    pub fn begin(&mut self, thread: ThreadId, number: u32, began: Now) {
        let Some(function) = self.functions.get_mut(number as usize).filter(|f| !f.rests) else {
            return;
        };
        function.rests = true;
        function.sites.iter().for_each(Switch::off);
        self.instances.insert((thread, number), began);
        self.valid = Some((thread, began.entered.era()));
        if !self.rest.contains(&number) {
            self.rest.push(number);
        }
    }

    /// Ends a function's rest, if it rests.
    pub fn wake(&mut self, function: u32) {
        if let Some(function) = self.functions.get_mut(function as usize).filter(|f| f.rests) {
            function.rests = false;
            function.sites.iter().for_each(Switch::on);
        }
    }

    /// This thread runs, in this era: wakes the functions that can tell something new.
    #[inline]
    pub fn review(&mut self, thread: ThreadId, era: Era) {
        if self.valid.replace((thread, era)) == Some((thread, era)) {
            return;
        }
        let mut rest = core::mem::take(&mut self.rest);
        rest.retain(|&function| {
            let stays = self.began(thread, function).is_some_and(|now| now.entered.era() == era);
            if !stays {
                self.wake(function);
            }
            stays
        });
        self.rest = rest;
    }

    /// How an instance of the thread began that has no frame, if its function ever rested.
    pub fn began(&self, thread: ThreadId, function: u32) -> Option<Now> {
        self.instances.get(&(thread, function)).copied()
    }
}
