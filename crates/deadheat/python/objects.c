// The births and deaths of objects, and the functions that return borrowed references. Both need Python 3.13.
//
// With the GIL, a test's memory comes from malloc, whose blocks the runtime follows. A free-threaded interpreter must keep its objects in
// mimalloc, so dead ones are kept from reuse here.
#include "launcher.h"

#if PYTHON_3(13)
// A new object is traced before its number of items is set, so its items count only when it dies.
static size_t size_of(PyObject *object, bool is_new) {
    PyTypeObject *type = Py_TYPE(object);
    if (PyUnicode_CheckExact(object))
        return sizeof(PyASCIIObject);
    bool has_items = !is_new && (PyTuple_Check(object) || PyBytes_Check(object));
    return type->tp_basicsize + (has_items ? Py_SIZE(object) * type->tp_itemsize : 0);
}

// The objects whose deallocation has begun, by a hash of their address.
static struct dead {
    PyObject *object;
    size_t size;
} dying[256];

static struct dead *dying_at(void *address) { return &dying[(uintptr_t)address / 16 % Py_ARRAY_LENGTH(dying)]; }

static bool is_of_extension(PyTypeObject *type) {
    uintptr_t start = interpreter.code[0], len = interpreter.code[1];
    for (; type; type = type->tp_base)
        if (type->tp_flags & Py_TPFLAGS_HEAPTYPE
                ? type->tp_methods || (uintptr_t)type->tp_dealloc - start >= len || (type->tp_new && (uintptr_t)type->tp_new - start >= len)
                : (uintptr_t)type < start || (uintptr_t)type >= library_end)
            return true;
    return false;
}

// Of the objects that are older than the first thread, only those whose fields an extension accesses are known by their types.
static int trace_object(PyObject *object, PyRefTracerEvent event, void *unused) {
    // Python 3.15 also says without an object that another tracer has replaced this one.
    if (!object)
        return 0;
    PyTypeObject *type = Py_TYPE(object);
    bool is_threaded = dh_python_is_threaded();
    if (!is_threaded && type != &PyList_Type && !is_of_extension(type))
        return 0;
    if (event == PyRefTracer_CREATE) {
        if (dying_at(object)->object == object)
            dying_at(object)->object = NULL;
        dh_python_created(object, size_of(object, true), type->tp_name, type->tp_basicsize);
    } else if (event == PyRefTracer_DESTROY && is_threaded) {
        dh_python_dies(object);
        *dying_at(object) = (struct dead){object, size_of(object, false)};
    } else if (event == PyRefTracer_DESTROY) {
        dh_python_created(object, 0, "", 0);
    }
    return 0;
}

static int dict_watcher;

static int dict_changes(PyDict_WatchEvent event, PyObject *dict, PyObject *key, PyObject *value) {
    if (event != PyDict_EVENT_DEALLOCATED)
        dh_python_change(dict);
    return 0;
}

int follow_objects(void) {
    dict_watcher = PyDict_AddWatcher(dict_changes);
    return dict_watcher < 0 ? -1 : PyRefTracer_SetTracer(trace_object, NULL);
}

static void use_container(PyObject *container) {
    if (!container || !dh_python_is_threaded())
        return;
    if (PyDict_Check(container))
        PyDict_Watch(dict_watcher, container);
    dh_python_use(container);
}

static PyObject *borrowed(PyObject *object) {
    if (object && !_Py_IsImmortal(object))
        dh_python_use(object);
    return object;
}

#define BORROWS(name, container, parameters, arguments)                                                                \
    EXPORTED PyObject *name parameters {                                                                               \
        if (!IS_MODELLED)                                                                                              \
            return REAL(name) arguments;                                                                               \
        use_container(container);                                                                                      \
        return borrowed(REAL(name) arguments);                                                                         \
    }

#pragma clang diagnostic ignored "-Wdeprecated-declarations"
BORROWS(PyList_GetItem, list, (PyObject * list, Py_ssize_t index), (list, index))
BORROWS(PyDict_GetItem, dict, (PyObject * dict, PyObject *key), (dict, key))
BORROWS(PyDict_GetItemWithError, dict, (PyObject * dict, PyObject *key), (dict, key))
BORROWS(PyDict_GetItemString, dict, (PyObject * dict, const char *key), (dict, key))
BORROWS(PyDict_SetDefault, dict, (PyObject * dict, PyObject *key, PyObject *value), (dict, key, value))
BORROWS(PyWeakref_GetObject, NULL, (PyObject * reference), (reference))

EXPORTED PyObject *PyList_GetItemRef(PyObject *list, Py_ssize_t index) {
    if (IS_MODELLED)
        use_container(list);
    return REAL(PyList_GetItemRef)(list, index);
}

EXPORTED int PyDict_Next(PyObject *dict, Py_ssize_t *position, PyObject **key, PyObject **value) {
    if (!IS_MODELLED)
        return REAL(PyDict_Next)(dict, position, key, value);
    use_container(dict);
    int has_more = REAL(PyDict_Next)(dict, position, key, value);
    // The key may die at the scheduling point of the value.
    PyObject *own_key = has_more && key && !_Py_IsImmortal(*key) ? *key : NULL;
    borrowed(has_more && value ? *value : NULL);
    if (own_key)
        dh_python_use(own_key);
    return has_more;
}
#else
int follow_objects(void) { return 0; }
#endif

#ifdef Py_GIL_DISABLED
#include "internal/pycore_mimalloc.h"

static PyMemAllocatorEx objects;

static void *allocated(void *block, size_t size) {
    if (block && dh_python_is_threaded())
        dh_python_allocated(block, size);
    return block;
}

static void *object_malloc(void *unused, size_t size) { return allocated(objects.malloc(objects.ctx, size), size); }

static void *object_calloc(void *unused, size_t count, size_t size) {
    return allocated(objects.calloc(objects.ctx, count, size), count * size);
}

static void *object_realloc(void *unused, void *block, size_t size) {
    void *moved = objects.realloc(objects.ctx, block, size);
    return moved == block ? block : allocated(moved, size);
}

// The reference counts and the collector's bits stay, since the interpreter reads them in dead objects.
static void keep(void *block, struct dead dead) {
    static struct {
        void *block, *object;
    } kept[4096];
    static size_t count;
    size_t slot = count++ % Py_ARRAY_LENGTH(kept);
    if (kept[slot].block) {
        dh_python_reused(kept[slot].object);
        objects.free(objects.ctx, kept[slot].block);
    }
    kept[slot].block = block, kept[slot].object = dead.object;
    uintptr_t poison = dh_python_freed(dead.object, dead.size), *words = (uintptr_t *)dead.object;
    for (size_t n = offsetof(PyObject, ob_type) / sizeof *words; n < dead.size / sizeof *words; n++)
        words[n] = poison;
}

static void object_free(void *unused, void *block) {
    enum { PRE_HEADER = 2 * sizeof(PyObject *), LARGEST = 1 << 14 };
    for (char *object = block; block && object <= (char *)block + PRE_HEADER; object += PRE_HEADER) {
        struct dead *dead = dying_at(object), found = *dead;
        if ((char *)found.object != object)
            continue;
        dead->object = NULL;
        // Some types allocate less than their basic size.
        found.size = Py_MIN(found.size, _mi_ptr_page(block)->xblock_size - (size_t)(object - (char *)block));
        if (found.size <= LARGEST && !Py_IsFinalizing())
            return keep(block, found);
    }
    objects.free(objects.ctx, block);
}

void wrap_allocators(void) {
    PyMemAllocatorEx raw, own = {NULL, object_malloc, object_calloc, object_realloc, object_free};
    PyMem_GetAllocator(PYMEM_DOMAIN_RAW, &raw);
    PyMem_SetAllocator(PYMEM_DOMAIN_MEM, &raw);
    PyMem_GetAllocator(PYMEM_DOMAIN_OBJ, &objects);
    PyMem_SetAllocator(PYMEM_DOMAIN_OBJ, &own);
}
#else
// pytest's collection is fast only with the interpreter's own allocator, which can also free and resize blocks of malloc.
static PyMemAllocatorEx pooled;

static void *own_malloc(void *context, size_t size) { return is_collecting ? pooled.malloc(context, size) : PyMem_RawMalloc(size); }

static void *own_calloc(void *context, size_t count, size_t size) {
    return is_collecting ? pooled.calloc(context, count, size) : PyMem_RawCalloc(count, size);
}

static void *own_realloc(void *context, void *block, size_t size) {
    void *resized = block ? pooled.realloc(context, block, size) : own_malloc(context, size);
    // The runtime does not see the pool reuse a block.
    if (resized && resized != block && dh_python_is_threaded())
        dh_python_allocated(resized, size);
    return resized;
}

void wrap_allocators(void) {
    PyMem_GetAllocator(PYMEM_DOMAIN_OBJ, &pooled);
    PyMemAllocatorEx own = {pooled.ctx, own_malloc, own_calloc, own_realloc, pooled.free};
    if (is_collecting) {
        PyMem_SetAllocator(PYMEM_DOMAIN_MEM, &own);
        PyMem_SetAllocator(PYMEM_DOMAIN_OBJ, &own);
    }
}
#endif
