// The user's libpython behind a main function that has deadheat's runtime. In a native run it is the stock interpreter.
#include "launcher.h"

#include <link.h>

struct dh_interpreter interpreter = {.frames = python_frames};
uintptr_t library_end;
bool is_controlled, is_collecting;

static int find_code(struct dl_phdr_info *file, size_t size, void *unused) {
    for (int n = 0; n < file->dlpi_phnum; n++) {
        uintptr_t start = file->dlpi_addr + file->dlpi_phdr[n].p_vaddr, len = file->dlpi_phdr[n].p_memsz;
        if (file->dlpi_phdr[n].p_type != PT_LOAD)
            continue;
        if ((uintptr_t)Py_RunMain - start < len)
            interpreter.code[0] = start, interpreter.code[1] = len;
        if ((uintptr_t)&PyBaseObject_Type - start < len)
            library_end = start + len;
        if ((uintptr_t)find_code - start < len)
            interpreter.launcher[0] = start, interpreter.launcher[1] = len;
    }
    return 0;
}

static PyObject *selected_test(PyObject *module, PyObject *unused) {
    char first;
    is_collecting = false;
    size_t len = dh_python_selected_test(&first, 0);
    PyObject *node = PyBytes_FromStringAndSize(NULL, len);
    if (node)
        dh_python_selected_test(PyBytes_AS_STRING(node), len);
    return node;
}

static PyObject *create_module(void) {
    static PyMethodDef functions[] = {{"selected_test", selected_test, METH_NOARGS, NULL}, {0}};
    static PyModuleDef_Slot slots[] = {
#if PYTHON_3(13)
        {Py_mod_gil, Py_MOD_GIL_NOT_USED},
#endif
        {0},
    };
    static PyModuleDef module = {PyModuleDef_HEAD_INIT, .m_name = "_deadheat", .m_methods = functions, .m_slots = slots};
    return PyModuleDef_Init(&module);
}

static void require(PyStatus status) {
    if (PyStatus_Exception(status))
        Py_ExitStatusException(status);
}

int main(int count, char **words) {
    // The interpreter finds its virtual environment by this name.
    words[0] = PYTHON_EXECUTABLE;
    dl_iterate_phdr(find_code, NULL);
    is_controlled = dh_python_attach(&interpreter);
    PyImport_AppendInittab("_deadheat", create_module);
    if (!is_controlled)
        return Py_BytesMain(count, words);

    is_collecting = count > 1 && strstr(words[1], "/deadheat_pytest.py");
    PyPreConfig early;
    PyPreConfig_InitPythonConfig(&early);
#ifdef Py_GIL_DISABLED
    early.allocator = PYMEM_ALLOCATOR_MIMALLOC;
#else
    early.allocator = is_collecting ? PYMEM_ALLOCATOR_PYMALLOC : PYMEM_ALLOCATOR_MALLOC;
#endif
    require(Py_PreInitializeFromBytesArgs(&early, count, words));
    wrap_allocators();
    PyConfig config;
    PyConfig_InitPythonConfig(&config);
    // Runs can be forked only from a start-up that writes no file. A fault must reach the runtime, which records its stack.
    config.write_bytecode = 0;
    config.faulthandler = 0;
    require(PyConfig_SetBytesArgv(&config, count, words));
    require(Py_InitializeFromConfig(&config));
    PyConfig_Clear(&config);
    find_gil();
    if (follow_environment() < 0 || wrap_methods() < 0 || follow_objects() < 0 || preempt_loops() < 0) {
        fputs("deadheat: this Python interpreter cannot be modelled:\n", stderr);
        PyErr_Print();
        _exit(70);
    }
    return Py_RunMain();
}
