// The runtime's interface for a Python interpreter (runtime/src/intercept/python.rs). Each call does nothing in a native run.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct dh_text {
    const void *data;
    uint32_t len, width;
};

struct dh_frame {
    uintptr_t anchor;
    struct dh_text function, file;
    uint32_t line;
};

// See runtime/src/base/python.rs.
struct dh_interpreter {
    uintptr_t code[2], launcher[2];
    void *gil, *gil_mutex, *gil_condition;
    uint32_t (*frames)(uintptr_t low, uintptr_t high, struct dh_frame *frames, uint32_t capacity);
};

// Returns whether the run is under control. It may be called again with more fields set.
bool dh_python_attach(const struct dh_interpreter *);
// Runs are forked in the call without capacity. Copies the node id of the run's test, and returns its whole length.
size_t dh_python_selected_test(char *buffer, size_t capacity);
// Whether the program has created a thread.
bool dh_python_is_threaded(void);
// A loop of Python code has run for long, so other threads may run.
void dh_python_loop(void);
// Python code asks for an environment variable by this name.
void dh_python_variable(const char *name, size_t length);

// Scheduling points before a lock is taken, and after it was released.
void dh_python_before_lock(void *lock);
void dh_python_pass(void *lock);
// Waits until the lowest bit of this byte is clear.
void dh_python_wait(void *lock);
// The thread has locked a PyMutex, or is about to unlock it.
void dh_python_locked(void *lock, bool is_section);
void dh_python_unlocked(void *lock, bool is_section);
// The same for a lock of `threading`, which any thread may release.
void dh_python_took(void *lock);
void dh_python_gives(void *lock);
// What precedes a release happens before what follows a later acquire.
void dh_python_release(void *object);
void dh_python_acquire(void *object);

// A scheduling point at which an extension uses an object. The change and the death of such an object are points too.
void dh_python_use(void *object);
void dh_python_change(void *object);
void dh_python_dies(void *object);
// The allocator has returned a block, and an object has been initialised.
void dh_python_allocated(void *start, size_t size);
void dh_python_created(void *object, size_t size, const char *type_name, size_t type_size);
// A dead object is kept from reuse until dh_python_reused. Returns the word that is to overwrite it.
uintptr_t dh_python_freed(void *object, size_t size);
void dh_python_reused(void *object);
