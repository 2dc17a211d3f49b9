// The writes that the interpreter makes when Python code changes a list. They race with an extension's PyList_GET_ITEM.
//
// This is the only instrumented file of the launcher. Each write stores the value that is there.
#include "launcher.h"

// A negative index stands for a change of the list's length or order.
void write_list(PyListObject *list, Py_ssize_t index) {
    PyObject **items = list->ob_item;
    __asm__("" : "+r"(items));
    if (index < 0) {
        list->ob_item = items;
    } else {
        PyObject *item = items[index];
        __asm__("" : "+r"(item));
        items[index] = item;
    }
}
