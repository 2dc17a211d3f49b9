//! Functions whose entry and exits rest: their NOPs are back while their instances can tell nothing new.
//!
//! An *era* of a thread lasts while its clock stays the same; locks do not end it. An instance that begins without a lock
//! and ends in the same era is concurrent with all that any other instance of that era is. So a function that has had one,
//! and is called often, rests while that thread runs in that era, or another of which the same holds. It does not while
//! the running thread has a frame of it, whose exit would go unseen. An instance that began while its function rested has no frame; when
//! the era ends the thread's call stack tells which there are. They began in that era, and are taken to have held no lock.
//!
//! Cost: a write to the code for each site, at most once in [`INSTANCES`] instances; at a switch, the functions that rest
//! and the frames of the thread; a walk of the stack for each era in which some rested.

use super::Now;
use crate::base::hash::FixedState;
use crate::site::patch::Switch;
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

#[derive(Default)]
struct Thread {
    /// The era in which functions rested for it, until its stack was looked at.
    rested: Option<Era>,
    /// Instances without a frame that outlived their era, the innermost last: function, and how it began.
    open: Vec<(u32, Now)>,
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
    /// By the address of their entry.
    numbers: HashMap<u64, u32, FixedState>,
    threads: Vec<Thread>,
}

impl Resting {
    /// An entry or exit of a function.
    pub fn add(&mut self, function: u32, site: Switch) {
        self.numbers.insert(site.at, function);
        let function = function as usize;
        if self.functions.len() <= function {
            self.functions.resize_with(function + 1, Function::default);
        }
        self.functions[function].sites.push(site);
    }

    /// The functions with sites in these ranges are measured from now on without a rest.
    pub fn end_within(&mut self, ranges: &[Range<u64>]) {
        for number in 0..self.functions.len() {
            let within = |site: &Switch| ranges.iter().any(|range| range.contains(&site.at));
            if self.functions[number].sites.iter().any(within) {
                self.wake(number as u32);
                self.functions[number].sites.clear();
            }
        }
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
        if self.threads.len() <= thread.index() {
            self.threads.resize_with(thread.index() + 1, Thread::default);
        }
        self.threads[thread.index()].rested = Some(began.entered.era());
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

    /// The era in which functions rested for a thread, until [`Resting::outlive`].
    #[inline(always)]
    pub fn rested(&self, thread: ThreadId) -> Option<Era> {
        self.threads.get(thread.index())?.rested
    }

    /// That era is over, and the thread is in the functions that begin at these addresses, the outermost first; of some it has frames.
    pub fn outlive(&mut self, thread: ThreadId, starts: impl Iterator<Item = u64>, has_frame: impl Fn(u32) -> bool) {
        let era = self.threads[thread.index()].rested.take();
        for function in starts.filter_map(|start| self.numbers.get(&start).copied()) {
            let began = self.began(thread, function);
            let began = began.filter(|now| Some(now.entered.era()) == era && !has_frame(function));
            self.threads[thread.index()]
                .open
                .extend(began.map(|now| (function, now)));
        }
    }

    /// An instance without a frame ends: how it began, if its function ever rested.
    pub fn ends(&mut self, thread: ThreadId, function: u32) -> Option<Now> {
        let open = &mut self.threads.get_mut(thread.index())?.open;
        match open.iter().rposition(|(f, _)| *f == function) {
            Some(at) => Some(open.remove(at).1),
            None => self.began(thread, function),
        }
    }

    /// The instances without a frame that end with their thread.
    pub fn left(&mut self, thread: ThreadId) -> Vec<(u32, Now)> {
        let own = self.threads.get_mut(thread.index());
        own.map(|own| core::mem::take(&mut own.open)).unwrap_or_default()
    }

    fn began(&self, thread: ThreadId, function: u32) -> Option<Now> {
        self.instances.get(&(thread, function)).copied()
    }
}
