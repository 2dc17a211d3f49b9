// Part of models.c: further string functions, and other names of the functions that are modelled there.

#include <inttypes.h>
#include <locale.h>

// ---- memory

// Expressions move with the block. The old size is not known, but an expression is dropped where its value differs.
void *dh_model_realloc(void *old, size_t n)
{
    enum { MOVED = 1 << 20 };
    uintptr_t from = (uintptr_t)old;
    void *new = realloc(old, n);
    if (new && from && (uintptr_t)new != from) dh_sym_copy(new, (void *)from, n < MOVED ? n : MOVED);
    return new;
}

void *dh_model_rawmemchr(const void *s, int c) { return dh_model_memchr(s, c, SIZE_MAX); }

void *dh_model_memmem(const void *s, size_t n, const void *wanted, size_t length)
{
    for (const u8 *p = s; n >= length; p++, n--)
        if (!dh_model_memcmp(p, wanted, length)) return (void *)p;
    return 0;
}

// ---- strings

char *dh_model_strsep(char **rest, const char *set)
{
    char *token = *rest;
    if (!token) return 0;
    char *end = dh_model_strpbrk(token, set);
    if (end) *end++ = 0;
    *rest = end;
    return token;
}

char *dh_model_strcasestr(const char *s, const char *wanted)
{
    size_t length = dh_model_strlen(wanted);
    for (;; s++) {
        if (!dh_model_strncasecmp(s, wanted, length)) return (char *)s;
        if (!*s) return 0;
    }
}

char *dh_model_stpncpy(char *to, const char *from, size_t n)
{
    return dh_model_strncpy(to, from, n) + dh_model_strnlen(from, n);
}

// The pass sends only formats with %%, %c, %s, %.Ns and %.*s here.
static int dh_model_format(char *to, size_t size, const char *format, va_list *list)
{
    size_t length = 0;
    for (; *format; format++) {
        char letter = *format;
        const char *text = &letter;
        size_t count = 1;
        if (letter == '%' && *++format == 'c') {
            letter = (char)va_arg(*list, int);
        } else if (letter == '%' && *format != '%') {
            int precision = *format == '.' ? 0 : -1;
            for (format += *format == '.'; *format != 's'; format++)
                precision = *format == '*' ? va_arg(*list, int) : 10 * precision + *format - '0';
            text = va_arg(*list, const char *);
            if (!text) text = precision < 0 || precision >= 6 ? "(null)" : "";
            count = precision < 0 ? dh_model_strlen(text) : dh_model_strnlen(text, (size_t)precision);
        }
        for (size_t n = 0; n < count; n++, length++)
            if (length + 1 < size) to[length] = text[n];
    }
    if (size) to[length < size ? length : size - 1] = 0;
    return (int)length;
}

int dh_model_getsubopt(char **rest, char *const *names, char **value)
{
    char *option = *rest;
    if (!*option) return -1;
    char *end = dh_model_strchrnul(option, ','), *equals = dh_model_memchr(option, '=', (size_t)(end - option));
    size_t length = (size_t)((equals ? equals : end) - option);
    int found = 0;
    while (names[found] && (dh_model_strlen(names[found]) != length || dh_model_memcmp(option, names[found], length))) found++;
    *value = !names[found] ? option : equals ? equals + 1 : 0;
    if (*end) *end++ = 0;
    *rest = end;
    return names[found] ? found : -1;
}

int dh_model_isblank(int c) { return (c == ' ') | (c == '\t'); }
int dh_model_iscntrl(int c) { return ((unsigned)c < 32) | (c == 127); }
int dh_model_isgraph(int c) { return (unsigned)c - 33 < 94; }

// ---- other names: with a locale, without a lock, or with the size of the destination (_FORTIFY_SOURCE)

#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wunused-parameter"
#define SAME(type, name, parameters, call)                                                                             \
    type dh_model_##name parameters { return dh_model_##call; }
#define NUMBER(type, name, model) SAME(type, name, (const char *s, char **end, int base), model(s, end, base))
#define NUMBER_L(type, name, model) SAME(type, name, (const char *s, char **end, int base, locale_t l), model(s, end, base))
#define NUMBERS(prefix)                                                                                                \
    NUMBER(long, prefix##strtoimax, strtol)                                                                            \
    NUMBER(unsigned long, prefix##strtoumax, strtoul)                                                                  \
    NUMBER_L(long, prefix##strtol_l, strtol)                                                                           \
    NUMBER_L(long, prefix##strtoll_l, strtol)                                                                          \
    NUMBER_L(unsigned long, prefix##strtoul_l, strtoul)                                                                \
    NUMBER_L(unsigned long, prefix##strtoull_l, strtoul)
NUMBERS()
NUMBERS(__isoc23_)
NUMBER(long, strtoq, strtol)
NUMBER(unsigned long, strtouq, strtoul)
SAME(long, llabs, (long n), labs(n))
SAME(int, strcasecmp_l, (const char *a, const char *b, locale_t l), strcasecmp(a, b))
SAME(int, strncasecmp_l, (const char *a, const char *b, size_t n, locale_t l), strncasecmp(a, b, n))
SAME(char *, __strtok_r, (char *s, const char *set, char **rest), strtok_r(s, set, rest))
SAME(int, getc_unlocked, (FILE * f), fgetc(f))
SAME(int, fgetc_unlocked, (FILE * f), fgetc(f))
SAME(int, getchar_unlocked, (void), fgetc(stdin))
SAME(char *, fgets_unlocked, (char *to, int n, FILE *f), fgets(to, n, f))
SAME(size_t, fread_unlocked, (void *to, size_t size, size_t n, FILE *f), fread(to, size, n, f))
SAME(ssize_t, __getdelim, (char **line, size_t *size, int end, FILE *f), getdelim(line, size, end, f))
SAME(int, __isoc99_vsscanf, (const char *s, const char *format, va_list list), vsscanf(s, format, list))
SAME(int, __isoc23_vsscanf, (const char *s, const char *format, va_list list), vsscanf(s, format, list))
// An overflow is still caught when the input runs in the program itself.
SAME(void *, __memcpy_chk, (void *to, const void *from, size_t n, size_t size), memcpy(to, from, n))
SAME(void *, __memmove_chk, (void *to, const void *from, size_t n, size_t size), memmove(to, from, n))
SAME(void *, __memset_chk, (void *to, int c, size_t n, size_t size), memset(to, c, n))
SAME(char *, __strcpy_chk, (char *to, const char *from, size_t size), strcpy(to, from))
SAME(char *, __stpcpy_chk, (char *to, const char *from, size_t size), stpcpy(to, from))
SAME(char *, __strcat_chk, (char *to, const char *from, size_t size), strcat(to, from))
SAME(char *, __strncpy_chk, (char *to, const char *from, size_t n, size_t size), strncpy(to, from, n))
SAME(char *, __strncat_chk, (char *to, const char *from, size_t n, size_t size), strncat(to, from, n))
SAME(char *, __fgets_chk, (char *to, size_t size, int n, FILE *f), fgets(to, n, f))
SAME(size_t, __fread_chk, (void *to, size_t limit, size_t size, size_t n, FILE *f), fread(to, size, n, f))
#define FORMATS(name, size, ...)                                                                                       \
    int dh_model_##name(__VA_ARGS__, const char *format, ...)                                                          \
    {                                                                                                                  \
        va_list list;                                                                                                  \
        va_start(list, format);                                                                                        \
        int length = dh_model_format(to, size, format, &list);                                                         \
        va_end(list);                                                                                                  \
        return length;                                                                                                 \
    }
FORMATS(snprintf, size, char *to, size_t size)
FORMATS(sprintf, SIZE_MAX, char *to)
FORMATS(__snprintf_chk, size, char *to, size_t size, int flag, size_t limit)
FORMATS(__sprintf_chk, SIZE_MAX, char *to, int flag, size_t limit)
#pragma clang diagnostic pop
