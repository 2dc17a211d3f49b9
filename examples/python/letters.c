// A Python extension that counts the distinct bytes of a string. It releases the GIL while it counts.
#include <Python.h>

static long count_distinct(const unsigned char *text, Py_ssize_t length) {
    static char seen[256];
    memset(seen, 0, sizeof seen);
    long count = 0;
    for (Py_ssize_t i = 0; i < length; i++) {
        count += !seen[text[i]];
        seen[text[i]] = 1;
    }
    return count;
}

static PyObject *distinct(PyObject *module, PyObject *bytes) {
    char *text;
    Py_ssize_t length;
    if (PyBytes_AsStringAndSize(bytes, &text, &length) < 0)
        return NULL;
    long count;
    Py_BEGIN_ALLOW_THREADS
    count = count_distinct((unsigned char *)text, length);
    Py_END_ALLOW_THREADS
    return PyLong_FromLong(count);
}

static PyMethodDef methods[] = {{"distinct", distinct, METH_O, NULL}, {0}};
static PyModuleDef_Slot slots[] = {
#ifdef Py_GIL_DISABLED
    {Py_mod_gil, Py_MOD_GIL_NOT_USED},
#endif
    {0},
};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "letters", .m_methods = methods, .m_slots = slots};

PyMODINIT_FUNC PyInit_letters(void) { return PyModuleDef_Init(&definition); }
