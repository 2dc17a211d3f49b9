//! The runtime's mutable state, which only the holder of the token uses.
//!
//! A value that is copied in and out is a [`Cell`]. Any other is a [`Held`], which checks its borrows as a `RefCell` does.
//! A borrow must end before a call that may borrow the same state, switch threads or run the program's code.
//! `cargo xtask lint` checks that for the whole crate, so the checks here are not expected to fail.

use core::cell::{Cell, UnsafeCell};
use core::ops::{Deref, DerefMut};
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A static that consists of cells.
#[repr(transparent)]
pub struct Shared<T>(pub T);

// SAFETY: the token hands the contents from thread to thread with release and acquire.
unsafe impl<T> Sync for Shared<T> {}

impl<T> Shared<Cell<T>> {
    /// A static that is a single cell.
    pub const fn cell(value: T) -> Self {
        Shared(Cell::new(value))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        &self.0
    }
}

/// State that is used through references. Assembly finds the contents at offset 0.
#[repr(C)]
pub struct Held<T> {
    contents: UnsafeCell<T>,
    /// The number of shared borrows, or [`EXCLUSIVE`].
    borrows: Cell<i32>,
}

const EXCLUSIVE: i32 = i32::MIN;

// SAFETY: as for `Shared`.
unsafe impl<T> Sync for Held<T> {}

impl<T> Held<T> {
    /// State with these first contents.
    pub const fn new(contents: T) -> Held<T> {
        Held {
            contents: UnsafeCell::new(contents),
            borrows: Cell::new(0),
        }
    }

    /// Borrows the contents for reading. Panics if they are borrowed for writing.
    #[inline(always)]
    #[track_caller]
    pub fn borrow(&self) -> Ref<'_, T> {
        if self.borrows.get() < 0 {
            conflict();
        }
        self.borrows.update(|count| count.wrapping_add(1));
        Ref(self)
    }

    /// Borrows the contents for writing. Panics if they are borrowed.
    #[inline(always)]
    #[track_caller]
    pub fn borrow_mut(&self) -> RefMut<'_, T> {
        if self.borrows.get() != 0 {
            conflict();
        }
        self.borrows.set(EXCLUSIVE);
        RefMut {
            contents: self.contents.get(),
            borrows: &self.borrows,
        }
    }

    /// Address of the contents.
    pub const fn as_ptr(&self) -> *mut T {
        self.contents.get()
    }
}

impl<T> Held<Option<T>> {
    /// Borrows the value for writing, if there is one.
    #[inline(always)]
    #[track_caller]
    pub fn some_mut(&self) -> Option<RefMut<'_, T>> {
        self.borrow_mut().filter_map(Option::as_mut)
    }
}

/// A shared borrow.
pub struct Ref<'a, T>(&'a Held<T>);

impl<T> Deref for Ref<'_, T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        // SAFETY: the count excludes a `RefMut`.
        unsafe { &*self.0.contents.get() }
    }
}

impl<T> Drop for Ref<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        self.0.borrows.update(|count| count.wrapping_sub(1));
    }
}

/// An exclusive borrow.
pub struct RefMut<'a, T> {
    contents: *mut T,
    borrows: &'a Cell<i32>,
}

impl<'a, T> RefMut<'a, T> {
    /// Narrows the borrow to a part of the contents.
    #[inline(always)]
    pub fn map<U>(self, part: impl FnOnce(&mut T) -> &mut U) -> RefMut<'a, U> {
        let mut whole = core::mem::ManuallyDrop::new(self);
        RefMut {
            contents: part(&mut whole),
            borrows: whole.borrows,
        }
    }

    /// Narrows the borrow to a part that may be missing.
    #[inline(always)]
    pub fn filter_map<U>(mut self, part: impl FnOnce(&mut T) -> Option<&mut U>) -> Option<RefMut<'a, U>> {
        let contents: *mut U = part(&mut self)?;
        let borrows = core::mem::ManuallyDrop::new(self).borrows;
        Some(RefMut { contents, borrows })
    }
}

impl<T> Deref for RefMut<'_, T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        // SAFETY: this is the only borrow.
        unsafe { &*self.contents }
    }
}

impl<T> DerefMut for RefMut<'_, T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut T {
        // SAFETY: this is the only borrow.
        unsafe { &mut *self.contents }
    }
}

impl<T> Drop for RefMut<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        self.borrows.set(0);
    }
}

static IS_ABANDONED: AtomicBool = AtomicBool::new(false);

/// Lets later borrows succeed although earlier ones have not ended.
///
/// # Safety
/// The functions that hold a borrow now never continue, as when the process ends, or a fault has interrupted them.
pub unsafe fn abandon_borrows() {
    IS_ABANDONED.store(true, Relaxed);
}

/// The only call in it never returns, so a borrow makes its caller save no registers.
#[inline(always)]
#[track_caller]
fn conflict() {
    if !IS_ABANDONED.load(Relaxed) {
        borrowed_twice();
    }
}

#[cold]
#[inline(never)]
#[track_caller]
fn borrowed_twice() -> ! {
    panic!("its state is borrowed twice");
}
