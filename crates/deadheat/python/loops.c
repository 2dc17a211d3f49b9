// Makes loops of Python code preemptible, by counting their iterations.
#include "launcher.h"

// A thread gives way after this many.
#define ITERATIONS 200

static void count_iteration(void) {
    static _Thread_local unsigned count;
    if (!dh_python_is_threaded() || ++count % ITERATIONS)
        return;
#ifdef Py_GIL_DISABLED
    // Detaching would suspend the thread's critical sections, which a native run does not do here.
    if (!(*(char *)interpreter.gil & 1))
        return dh_python_loop();
#endif
    PyThreadState *thread = REAL(PyEval_SaveThread)();
    dh_python_loop();
    REAL(PyEval_RestoreThread)(thread);
}

// What the import system does depends on the files that are cached, and a replay must not.
static bool is_frozen(PyCodeObject *code) {
    return PyUnicode_GET_LENGTH(code->co_filename) > 1 && PyUnicode_READ_CHAR(code->co_filename, 0) == '<' &&
           PyUnicode_READ_CHAR(code->co_filename, 1) == 'f';
}

#if PYTHON_3(12)
static PyObject *disable;

static PyObject *jumps(PyObject *unused, PyObject *const *arguments, Py_ssize_t count) {
    if (!is_frozen((PyCodeObject *)arguments[0]) && PyLong_AsLong(arguments[2]) <= PyLong_AsLong(arguments[1]))
        count_iteration();
    else if (!dh_python_is_threaded())
        // This stops all threads, so it would wait for a paused one.
        return Py_NewRef(disable);
    Py_RETURN_NONE;
}

static bool succeeded(PyObject *result) {
    Py_XDECREF(result);
    return result;
}

int preempt_loops(void) {
    // No standard tool has this id. JUMP is the eighth event of PEP 669.
    enum { TOOL = 4, JUMP = 1 << 7 };
    static PyMethodDef callback = {"jumps", (PyCFunction)(void *)jumps, METH_FASTCALL, NULL};
    PyObject *monitoring = PySys_GetObject("monitoring");
    disable = monitoring ? PyObject_GetAttrString(monitoring, "DISABLE") : NULL;
    bool is_set = disable && succeeded(PyObject_CallMethod(monitoring, "use_tool_id", "is", TOOL, "deadheat")) &&
                  succeeded(PyObject_CallMethod(monitoring, "register_callback", "iiN", TOOL, JUMP, PyCFunction_New(&callback, NULL))) &&
                  succeeded(PyObject_CallMethod(monitoring, "set_events", "ii", TOOL, JUMP));
    return is_set ? 0 : -1;
}
#else
// Python 3.11 reports no jumps, so lines are counted. A thread is traced from the moment that `threading` starts it or another one.
static int trace(PyObject *unused, PyFrameObject *frame, int event, PyObject *argument) {
    if (event == PyTrace_LINE) {
        PyCodeObject *code = PyFrame_GetCode(frame);
        if (!is_frozen(code))
            count_iteration();
        Py_DECREF(code);
    }
    return 0;
}

static PyObject *start_tracing(PyObject *unused, PyObject *arguments) {
    PyEval_SetTrace(trace, NULL);
    Py_RETURN_NONE;
}

static PyCFunction real_start;

static PyObject *start_thread(PyObject *module, PyObject *arguments) {
    if (!PyThreadState_Get()->c_tracefunc)
        PyEval_SetTrace(trace, NULL);
    return real_start(module, arguments);
}

int preempt_loops(void) {
    static PyMethodDef callback = {"start_tracing", start_tracing, METH_VARARGS, NULL};
    PyObject *threading = PyImport_ImportModule("threading");
    PyObject *start = threading ? PyObject_GetAttrString(threading, "_start_new_thread") : NULL;
    if (!start || !PyObject_CallMethod(threading, "settrace", "N", PyCFunction_New(&callback, NULL)))
        return -1;
    real_start = PyCFunction_GET_FUNCTION(start);
    ((PyCFunctionObject *)start)->m_ml->ml_meth = start_thread;
    return 0;
}
#endif
