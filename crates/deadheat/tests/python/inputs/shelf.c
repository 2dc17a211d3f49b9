// A free-threaded extension. Functions whose names begin with `faulty_` have a concurrency bug.
#include <Python.h>

typedef struct {
    PyObject_HEAD
    long loans;
} Book;

static PyObject *faulty_lend(PyObject *self, PyObject *unused) { return PyLong_FromLong(++((Book *)self)->loans); }

static PyObject *lend(PyObject *self, PyObject *unused) {
    long loans;
    Py_BEGIN_CRITICAL_SECTION(self);
    loans = ++((Book *)self)->loans;
    Py_END_CRITICAL_SECTION();
    return PyLong_FromLong(loans);
}

static PyObject *faulty_title_length(PyObject *module, PyObject *titles) {
    PyObject *title = PyDict_GetItemString(titles, "title");
    return PyLong_FromSsize_t(PyObject_Length(title));
}

static PyObject *title_length(PyObject *module, PyObject *titles) {
    PyObject *title;
    if (PyDict_GetItemStringRef(titles, "title", &title) <= 0)
        return NULL;
    Py_ssize_t length = PyObject_Length(title);
    Py_DECREF(title);
    return PyLong_FromSsize_t(length);
}

static PyObject *faulty_last(PyObject *module, PyObject *list) {
    Py_ssize_t size = PyList_GET_SIZE(list);
    return Py_NewRef(size ? PyList_GET_ITEM(list, size - 1) : Py_None);
}

static PyMutex desk, archive;

static PyObject *faulty_move(PyObject *module, PyObject *is_returned) {
    PyMutex *from = is_returned == Py_True ? &desk : &archive, *to = is_returned == Py_True ? &archive : &desk;
    PyMutex_Lock(from);
    PyMutex_Lock(to);
    PyMutex_Unlock(to);
    PyMutex_Unlock(from);
    Py_RETURN_NONE;
}

static PyMethodDef book_methods[] = {{"faulty_lend", faulty_lend, METH_NOARGS}, {"lend", lend, METH_NOARGS}, {0}};
static PyType_Slot book_slots[] = {{Py_tp_methods, book_methods}, {0}};
static PyType_Spec book = {"shelf.Book", sizeof(Book), 0, Py_TPFLAGS_DEFAULT, book_slots};

static int add_types(PyObject *module) { return PyModule_Add(module, "Book", PyType_FromSpec(&book)); }

#define FUNCTION(name) {#name, name, METH_O}
static PyMethodDef functions[] = {FUNCTION(faulty_title_length), FUNCTION(title_length), FUNCTION(faulty_last), FUNCTION(faulty_move), {0}};
static PyModuleDef_Slot slots[] = {{Py_mod_exec, add_types}, {Py_mod_gil, Py_MOD_GIL_NOT_USED}, {0}};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "shelf", .m_methods = functions, .m_slots = slots};

PyMODINIT_FUNC PyInit_shelf(void) { return PyModuleDef_Init(&definition); }
