// Tells the runtime which variables Python code asks `os.environ` for by name. That mapping is a copy, so it calls no getenv.
//
// It encodes the key of each look-up, and decodes each key of an iteration. An iteration such as `os.environ.copy()` looks every
// key up too. So it gets string objects that exist nowhere else, and a look-up with one of those is not recorded.
#include "launcher.h"

static PyObject *real_encode, *real_decode;
// The names of the variables at the start, from their bytes to those string objects.
static PyObject *iterated;

static PyObject *encode_key(PyObject *unused, PyObject *key) {
    PyObject *name = PyObject_CallOneArg(real_encode, key);
    PyObject *own = name ? PyDict_GetItem(iterated, name) : NULL;
    if (own && own != key)
        dh_python_variable(PyBytes_AS_STRING(name), PyBytes_GET_SIZE(name));
    return name;
}

static PyObject *decode_key(PyObject *unused, PyObject *name) {
    PyObject *own = PyDict_GetItem(iterated, name);
    return own ? Py_NewRef(own) : PyObject_CallOneArg(real_decode, name);
}

// The interpreter shares the strings of one character, so the decoded name is copied.
static int add_name(PyObject *name) {
    PyObject *text = PyObject_CallOneArg(real_decode, name);
    Py_ssize_t length = text ? PyUnicode_GET_LENGTH(text) : 0;
    PyObject *own = text ? PyUnicode_New(length, PyUnicode_MAX_CHAR_VALUE(text)) : NULL;
    int result = own && PyUnicode_CopyCharacters(own, 0, text, 0, length) >= 0 ? PyDict_SetItem(iterated, name, own) : -1;
    Py_XDECREF(text);
    Py_XDECREF(own);
    return result;
}

static int replace(PyObject *mapping, PyMethodDef *definition) {
    PyObject *function = PyCFunction_New(definition, NULL);
    int result = function ? PyObject_SetAttrString(mapping, definition->ml_name, function) : -1;
    Py_XDECREF(function);
    return result;
}

// The references that this takes last as long as the process.
int follow_environment(void) {
    static PyMethodDef encode = {"encodekey", encode_key, METH_O, NULL}, decode = {"decodekey", decode_key, METH_O, NULL};
    PyObject *os, *mapping, *data, *name;
    if (!(os = PyImport_ImportModule("os")) || !(mapping = PyObject_GetAttrString(os, "environ")) ||
        !(real_encode = PyObject_GetAttrString(mapping, "encodekey")) ||
        !(real_decode = PyObject_GetAttrString(mapping, "decodekey")) ||
        !(data = PyObject_GetAttrString(mapping, "_data")) || !(iterated = PyDict_New()))
        return -1;
    for (Py_ssize_t at = 0; PyDict_Next(data, &at, &name, NULL);)
        if (add_name(name) < 0)
            return -1;
    return replace(mapping, &encode) < 0 ? -1 : replace(mapping, &decode);
}
