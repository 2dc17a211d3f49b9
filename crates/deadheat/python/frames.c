// The Python frames of a thread. The runtime asks in the middle of its own work, so nothing here allocates or locks.
#include "launcher.h"

#if PYTHON_3(14)
#include "internal/pycore_interpframe.h"
#else
#include "internal/pycore_frame.h"
#endif

static struct dh_text text(PyObject *string) {
    return (struct dh_text){PyUnicode_DATA(string), PyUnicode_GET_LENGTH(string), PyUnicode_KIND(string)};
}

// Decoding a line table takes long. Another code object may get a dead one's address, but hardly its table and first line too.
static int line_of(PyCodeObject *code, int offset) {
    static struct line {
        void *code, *table;
        int first, offset, line;
    } cache[1024];
    struct line *known = &cache[((uintptr_t)code / 16 * 31 + offset / 2) % Py_ARRAY_LENGTH(cache)];
    if (known->code != code || known->table != code->co_linetable || known->first != code->co_firstlineno || known->offset != offset)
        *known = (struct line){code, code->co_linetable, code->co_firstlineno, offset, PyCode_Addr2Line(code, offset)};
    return known->line;
}

static struct dh_frame describe(_PyInterpreterFrame *frame, const void *anchor) {
#if PYTHON_3(13)
    PyCodeObject *code = _PyFrame_GetCode(frame);
#else
    PyCodeObject *code = frame->f_code;
#endif
    int line = line_of(code, _PyInterpreterFrame_LASTI(frame) * sizeof(_Py_CODEUNIT));
    return (struct dh_frame){(uintptr_t)anchor, text(code->co_qualname), text(code->co_filename), line < 0 ? 0 : line};
}

#if PYTHON_3(12)
// Each call of the evaluation loop has a frame of its own on the C stack, behind the frames that it runs.
static bool is_on_stack(_PyInterpreterFrame *frame) { return frame->owner > FRAME_OWNED_BY_FRAME_OBJECT; }

static _PyInterpreterFrame *anchor_of(_PyInterpreterFrame *frame) {
    while (frame && !is_on_stack(frame))
        frame = frame->previous;
    return frame;
}

static uint32_t frames_of(PyThreadState *thread, uintptr_t low, uintptr_t high, struct dh_frame *frames, uint32_t capacity) {
#if PYTHON_3(13)
    _PyInterpreterFrame *frame = thread->current_frame;
#else
    _PyInterpreterFrame *frame = thread->cframe->current_frame;
#endif
    _PyInterpreterFrame *anchor = anchor_of(frame);
    uint32_t count = 0;
    for (; frame && (uintptr_t)anchor - low < high - low && count < capacity; frame = frame->previous)
        if (frame == anchor)
            anchor = anchor_of(frame->previous);
        else
            frames[count++] = describe(frame, anchor);
    return count;
}
#else
static uint32_t frames_of(PyThreadState *thread, uintptr_t low, uintptr_t high, struct dh_frame *frames, uint32_t capacity) {
    _PyCFrame *anchor = thread->cframe;
    uint32_t count = 0;
    for (_PyInterpreterFrame *frame = anchor->current_frame; frame && (uintptr_t)anchor - low < high - low && count < capacity;
         frame = frame->previous) {
        frames[count++] = describe(frame, anchor);
        if (frame->is_entry)
            anchor = anchor->previous;
    }
    return count;
}
#endif

uint32_t python_frames(uintptr_t low, uintptr_t high, struct dh_frame *frames, uint32_t capacity) {
    uint32_t count = 0;
    PyInterpreterState *state = Py_IsInitialized() ? PyInterpreterState_Main() : NULL;
    for (PyThreadState *thread = state ? PyInterpreterState_ThreadHead(state) : NULL; thread && !count; thread = thread->next)
        count = frames_of(thread, low, high, frames, capacity);
    return count;
}
