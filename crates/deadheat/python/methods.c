// Wraps the C functions behind the locks and queues of Python code, and behind the changes of lists.
#include "launcher.h"

enum effect { LOCKS, UNLOCKS, GETS, PUTS, CHANGES_LIST };

// Every calling convention of methods has its arguments in these five registers.
typedef PyObject *(*method)(PyObject *, void *, void *, void *, void *);

static struct wrapped {
    method real;
    enum effect effect;
} wrapped[32];

static void before_list_change(PyObject *list, Py_ssize_t index) {
    if (dh_python_is_threaded()) {
        dh_python_change(list);
        model_list_write(list, index);
    }
}

static PyObject *call(struct wrapped *to, PyObject *self, void *a, void *b, void *c, void *d) {
    bool is_threaded = dh_python_is_threaded();
    if (to->effect == CHANGES_LIST)
        before_list_change(self, -1);
    else if (to->effect == UNLOCKS)
        dh_python_gives(self);
    else if (to->effect == PUTS)
        dh_python_release(self);
    else if (is_threaded)
        dh_python_before_lock(self);
    PyObject *result = to->real(self, a, b, c, d);
    if (to->effect == LOCKS && result && result != Py_False)
        dh_python_took(self);
    else if (to->effect == GETS && result)
        dh_python_acquire(self);
    else if ((to->effect == UNLOCKS || to->effect == PUTS) && is_threaded)
        dh_python_pass(self);
    return result;
}

#define EIGHT(each, n) each(n##0) each(n##1) each(n##2) each(n##3) each(n##4) each(n##5) each(n##6) each(n##7)
#define ALL(each) EIGHT(each, 00) EIGHT(each, 01) EIGHT(each, 02) EIGHT(each, 03)
#define DEFINE(n)                                                                                                      \
    static PyObject *wrapper##n(PyObject *self, void *a, void *b, void *c, void *d) {                                  \
        return call(&wrapped[n], self, a, b, c, d);                                                                    \
    }
#define NAME(n) wrapper##n,
ALL(DEFINE)
static const method wrappers[] = {ALL(NAME)};

// `names` are separated and surrounded by spaces.
static void wrap(PyTypeObject *type, const char *names, enum effect effect) {
    static size_t used;
    for (PyMethodDef *entry = type->tp_methods; entry->ml_name && used < Py_ARRAY_LENGTH(wrapped); entry++) {
        char word[64];
        snprintf(word, sizeof word, " %s ", entry->ml_name);
        if (strstr(names, word)) {
            wrapped[used] = (struct wrapped){(method)(void *)entry->ml_meth, effect};
            entry->ml_meth = (PyCFunction)(void *)wrappers[used++];
        }
    }
}

static int wrap_class(const char *module_name, const char *name, const char *acquiring, const char *releasing, bool is_lock) {
    PyObject *module = PyImport_ImportModule(module_name);
    PyObject *type = module ? PyObject_GetAttrString(module, name) : NULL;
    Py_XDECREF(module);
    if (!type)
        return -1;
    wrap((PyTypeObject *)type, acquiring, is_lock ? LOCKS : GETS);
    wrap((PyTypeObject *)type, releasing, is_lock ? UNLOCKS : PUTS);
    Py_DECREF(type);
    return 0;
}

static objobjargproc real_assign;

static int assign_item(PyObject *list, PyObject *key, PyObject *value) {
    if (!value || PySlice_Check(key)) {
        before_list_change(list, -1);
    } else if (PyLong_CheckExact(key)) {
        int overflow;
        long index = PyLong_AsLongAndOverflow(key, &overflow);
        index += index < 0 ? PyList_GET_SIZE(list) : 0;
        if (!overflow && index >= 0)
            before_list_change(list, index);
    }
    return real_assign(list, key, value);
}

int wrap_methods(void) {
    const char *locks = " acquire __enter__ _acquire_restore ", *unlocks = " release __exit__ _release_save ";
    wrap(&PyList_Type, " append extend insert pop remove clear sort reverse ", CHANGES_LIST);
    real_assign = PyList_Type.tp_as_mapping->mp_ass_subscript;
    PyList_Type.tp_as_mapping->mp_ass_subscript = assign_item;
    if (wrap_class("_thread", "LockType", locks, unlocks, true) < 0 || wrap_class("_thread", "RLock", locks, unlocks, true) < 0)
        return -1;
    return wrap_class("_queue", "SimpleQueue", " get get_nowait ", " put put_nowait ", false);
}
