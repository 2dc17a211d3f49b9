//! Checks of detecting bodies: the running context, and what a check that missed is for.
//!
//! A detecting body compares a granule's cell with its module's context word and calls a thunk
//! ([`crate::detect::thunks`]) when they differ; ranges come here straight, by ordinary calls.

use crate::base::held::{Held, Shared};
use crate::detect::view::VIEW;
use alloc::vec::Vec;
use core::cell::Cell;

/// What the slow path is for in this run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Use {
    /// Nothing: detecting bodies are not entered.
    Nothing,
    /// Run 1.
    Granules,
    /// Run 2.
    Statements,
}

struct Check {
    purpose: Cell<Use>,
    words: Held<Vec<*mut u32>>,
}

static CHECK: Shared<Check> = Shared(Check {
    purpose: Cell::new(Use::Nothing),
    words: Held::new(Vec::new()),
});

/// Says what checks are for.
pub fn start(purpose: Use) {
    CHECK.purpose.set(purpose);
}

/// What checks are for.
#[inline(always)]
pub fn purpose() -> Use {
    CHECK.purpose.get()
}

/// The context that cells are compared with.
#[inline(always)]
pub fn context() -> u32 {
    VIEW.context.get()
}

/// A module's eight context words.
pub fn module_added(words: *mut u32) {
    let check = &*CHECK;
    if !words.is_null() {
        check.words.borrow_mut().push(words);
        fill(words, context());
    }
}

/// A module is gone, and its context words with it.
pub fn module_gone(words: *mut u32) {
    CHECK.words.borrow_mut().retain(|known| *known != words);
}

/// Makes cells be compared with this context from now on.
#[inline(always)]
pub fn set_context(context: u32) {
    let check = &*CHECK;
    VIEW.context.set(context);
    // Mostly the program is one module.
    if let Some((&first, others)) = check.words.borrow().split_first() {
        fill(first, context);
        if !others.is_empty() {
            fill_all(others, context);
        }
    }
}

#[cold]
fn fill_all(words: &[*mut u32], context: u32) {
    words.iter().for_each(|&words| fill(words, context));
}

#[inline(always)]
fn fill(words: *mut u32, context: u32) {
    // SAFETY: a module's aligned block of eight words, used by the holder of the turn.
    unsafe { words.cast::<[u32; 8]>().write([context; 8]) }
}
