// What the parts of the launcher share. They are compiled against the user's interpreter, and only lists.c is instrumented.
#pragma once
#define Py_BUILD_CORE_MODULE
#include <Python.h>
#include <dlfcn.h>

#include "hooks.h"

#define PYTHON_3(minor) (PY_VERSION_HEX >= (0x03000000 | (minor) << 16))
#define EXPORTED __attribute__((visibility("default")))

extern struct dh_interpreter interpreter;
// The end of libpython's data, which follows its code.
extern uintptr_t library_end;
extern bool is_controlled;
// Whether pytest runs, and has not begun its test.
extern bool is_collecting;

// The interpreter's function behind the launcher's own of that name.
#define REAL(name)                                                                                                     \
    ({                                                                                                                 \
        static __typeof__(name) *real;                                                                                 \
        __typeof__(name) *known = __atomic_load_n(&real, __ATOMIC_RELAXED);                                            \
        if (!known)                                                                                                    \
            __atomic_store_n(&real, known = dlsym(RTLD_NEXT, #name), __ATOMIC_RELAXED);                                \
        known;                                                                                                         \
    })

// Whether an interposed function has a meaning in this call. Some builds of libpython call their own functions that way.
#define IS_MODELLED (is_controlled && (uintptr_t)__builtin_return_address(0) - interpreter.code[0] >= interpreter.code[1])

// environment.c
int follow_environment(void);
// frames.c
uint32_t python_frames(uintptr_t low, uintptr_t high, struct dh_frame *frames, uint32_t capacity);
// locks.c
void find_gil(void);
void model_list_write(PyObject *list, Py_ssize_t index);
// lists.c
void write_list(PyListObject *list, Py_ssize_t index);
// loops.c
int preempt_loops(void);
// methods.c
int wrap_methods(void);
// objects.c
void wrap_allocators(void);
int follow_objects(void);
