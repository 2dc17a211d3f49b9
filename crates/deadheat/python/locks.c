// The GIL, PyMutex and critical sections. Each function tells the runtime, and makes the real operation.
#include "launcher.h"

#include "internal/pycore_interp.h"
#include "internal/pycore_runtime.h"

void find_gil(void) {
#if PYTHON_3(12)
    struct _gil_runtime_state *gil = PyInterpreterState_Main()->ceval.gil;
#else
    struct _gil_runtime_state *gil = &_PyRuntime.ceval.gil;
#endif
    interpreter.gil = &gil->locked;
    interpreter.gil_mutex = &gil->mutex;
    interpreter.gil_condition = &gil->cond;
    dh_python_attach(&interpreter);
    // The runtime learns that this thread holds it when it is taken again.
    REAL(PyEval_RestoreThread)(REAL(PyEval_SaveThread)());
}

static bool has_gil(void) {
#ifdef Py_GIL_DISABLED
    return PyInterpreterState_Main()->ceval.gil->enabled;
#else
    return true;
#endif
}

// The mutexes of the thread's critical sections in extensions. The runtime is told of the outermost entry of each.
#define MAX_SECTIONS 64
static _Thread_local void *sections[MAX_SECTIONS];
static _Thread_local int section_count;

static bool is_among_sections(void *mutex, int count) {
    for (int n = 0; n < count && n < MAX_SECTIONS; n++)
        if (sections[n] == mutex)
            return true;
    return false;
}

// A thread that detaches suspends its critical sections.
static PyThreadState *detach(void) {
    for (int n = 0; n < section_count && n < MAX_SECTIONS; n++)
        if (!is_among_sections(sections[n], n))
            dh_python_unlocked(sections[n], true);
    return REAL(PyEval_SaveThread)();
}

static void attach(PyThreadState *thread) {
    REAL(PyEval_RestoreThread)(thread);
    for (int n = 0; n < section_count && n < MAX_SECTIONS; n++)
        if (!is_among_sections(sections[n], n))
            dh_python_locked(sections[n], true);
}

EXPORTED PyThreadState *PyEval_SaveThread(void) {
    if (!IS_MODELLED)
        return REAL(PyEval_SaveThread)();
    bool passes = has_gil() || section_count > 0;
    PyThreadState *thread = detach();
    if (passes)
        dh_python_pass(interpreter.gil);
    return thread;
}

EXPORTED void PyEval_RestoreThread(PyThreadState *thread) {
    if (!IS_MODELLED)
        return REAL(PyEval_RestoreThread)(thread);
    if (has_gil())
        dh_python_before_lock(interpreter.gil);
    attach(thread);
}

#if PYTHON_3(13)
#undef PyMutex_Lock
#undef PyMutex_Unlock

static bool is_locked(PyMutex *mutex) { return mutex->_bits & _Py_LOCKED; }

static void wait_detached(PyMutex *mutex) {
    PyThreadState *thread = PyThreadState_GetUnchecked() ? detach() : NULL;
    dh_python_wait(mutex);
    if (thread)
        attach(thread);
}

EXPORTED void PyMutex_Lock(PyMutex *mutex) {
    if (!IS_MODELLED)
        return REAL(PyMutex_Lock)(mutex);
    dh_python_before_lock(mutex);
    while (is_locked(mutex))
        wait_detached(mutex);
    REAL(PyMutex_Lock)(mutex);
    dh_python_locked(mutex, false);
}

EXPORTED void PyMutex_Unlock(PyMutex *mutex) {
    if (!IS_MODELLED)
        return REAL(PyMutex_Unlock)(mutex);
    dh_python_unlocked(mutex, false);
    REAL(PyMutex_Unlock)(mutex);
    dh_python_pass(mutex);
}
#endif

#ifdef Py_GIL_DISABLED
#undef PyCriticalSection_Begin
#undef PyCriticalSection_BeginMutex
#undef PyCriticalSection_End
#undef PyCriticalSection2_Begin
#undef PyCriticalSection2_BeginMutex
#undef PyCriticalSection2_End

// It waits only once, since the holder may be the thread itself, inside the interpreter.
static void before_section(PyMutex *mutex) {
    dh_python_before_lock(mutex);
    if (is_locked(mutex) && !is_among_sections(mutex, section_count))
        wait_detached(mutex);
}

static void enter_section(PyMutex *mutex) {
    if (section_count < MAX_SECTIONS) {
        if (!is_among_sections(mutex, section_count))
            dh_python_locked(mutex, true);
        sections[section_count] = mutex;
    }
    section_count++;
}

// Returns the mutex if the runtime was told.
static void *leave_section(void) {
    if (section_count == 0 || --section_count >= MAX_SECTIONS || is_among_sections(sections[section_count], section_count))
        return NULL;
    dh_python_unlocked(sections[section_count], true);
    return sections[section_count];
}

#define BEGIN(name, first, second, ...)                                                                                \
    if (!IS_MODELLED)                                                                                                  \
        return REAL(name)(__VA_ARGS__);                                                                                \
    PyMutex *both[] = {first, second};                                                                                 \
    for (int n = 0; n < 2 && both[n]; n++)                                                                             \
        before_section(both[n]);                                                                                       \
    REAL(name)(__VA_ARGS__);                                                                                           \
    for (int n = 0; n < 2 && both[n]; n++)                                                                             \
        enter_section(both[n]);

#define END(name, count)                                                                                               \
    if (!IS_MODELLED)                                                                                                  \
        return REAL(name)(section);                                                                                    \
    void *mutex = NULL;                                                                                                \
    for (int n = 0; n < count; n++)                                                                                    \
        mutex = leave_section();                                                                                       \
    REAL(name)(section);                                                                                               \
    if (mutex)                                                                                                         \
        dh_python_pass(mutex);

EXPORTED void PyCriticalSection_Begin(PyCriticalSection *section, PyObject *object) {
    BEGIN(PyCriticalSection_Begin, &object->ob_mutex, NULL, section, object)
}

EXPORTED void PyCriticalSection2_Begin(PyCriticalSection2 *section, PyObject *a, PyObject *b) {
    BEGIN(PyCriticalSection2_Begin, &a->ob_mutex, &b->ob_mutex, section, a, b)
}

#if PYTHON_3(14)
EXPORTED void PyCriticalSection_BeginMutex(PyCriticalSection *section, PyMutex *mutex) {
    BEGIN(PyCriticalSection_BeginMutex, mutex, NULL, section, mutex)
}

EXPORTED void PyCriticalSection2_BeginMutex(PyCriticalSection2 *section, PyMutex *a, PyMutex *b) {
    BEGIN(PyCriticalSection2_BeginMutex, a, b, section, a, b)
}
#endif

EXPORTED void PyCriticalSection_End(PyCriticalSection *section) { END(PyCriticalSection_End, 1) }

EXPORTED void PyCriticalSection2_End(PyCriticalSection2 *section) { END(PyCriticalSection2_End, 2) }
#endif

// The interpreter changes a list under the list's own lock.
void model_list_write(PyObject *list, Py_ssize_t index) {
#ifdef Py_GIL_DISABLED
    PyCriticalSection section;
    REAL(PyCriticalSection_Begin)(&section, list);
    enter_section(&list->ob_mutex);
#endif
    if (index < PyList_GET_SIZE(list))
        write_list((PyListObject *)list, index);
#ifdef Py_GIL_DISABLED
    leave_section();
    REAL(PyCriticalSection_End)(&section);
#endif
}
