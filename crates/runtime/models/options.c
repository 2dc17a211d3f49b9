// Part of models.c: getopt, getopt_long and argp.
//
// The library's own function parses, so the results are exact, and option values keep their expressions because they point into
// the arguments. Before it does, the model compares the arguments with the program's option tables. Those comparisons decide
// nothing, but the solver can flip each of them.

#include <argp.h>
#include <getopt.h>

// The thread's slots (see the pass), of which one is added to the sites of the branches in models.
extern __thread uint64_t dh_sym_slots[22] __attribute__((tls_model("initial-exec")));
enum { CONTEXT = 21 };

// A branch on `condition` whose site is that of no other `key`.
static int dh_model_decide(uint64_t key, int condition)
{
    static volatile int taken;
    uint64_t context = dh_sym_slots[CONTEXT];
    dh_sym_slots[CONTEXT] = context ^ key * 0x9e3779b97f4a7c15;
    taken = 0;
    if (condition) taken = 1;
    dh_sym_slots[CONTEXT] = context;
    return taken;
}

// Whether `text` is `--name` or `--name=…`. One branch asks for all of the name's bytes.
static int dh_model_is_long(const char *text, const char *name, int has_value)
{
    size_t length = strlen(name), present = strlen(text);
    uint64_t key = 0;
    // Arguments that are input have room behind their end.
    if (!dh_sym_any(text + present, 1) || length + 2 >= present + dh_sym_room()) return 0;
    int same = (text[0] == '-') & (text[1] == '-');
    for (size_t i = 0; i < length; i++) same &= text[2 + i] == name[i], key = key * 131 + (u8)name[i];
    char next = text[2 + length];
    if (has_value && dh_model_decide(key << 9 | 256, same & (next == '='))) return 1;
    return dh_model_decide(key << 9, same & (next == 0));
}

// Whether `text` is `-letter`, perhaps with more behind it.
static int dh_model_is_short(const char *text, int letter, int has_value)
{
    if (!dh_sym_any(text + strlen(text), 1) || dh_sym_room() < 3) return 0;
    return dh_model_decide((u8)letter, (text[0] == '-') & (text[1] == letter) & (has_value | (text[2] == 0)));
}

static void dh_model_getopt_tables(const char *text, const char *letters, const struct option *options)
{
    for (const char *p = letters; *p; p++)
        if (!strchr(":;+-", *p) && dh_model_is_short(text, *p, p[1] == ':')) return;
    for (; options && options->name; options++)
        if (dh_model_is_long(text, options->name, options->has_arg != no_argument)) return;
}

static void dh_model_before_getopt(int argc, char *const *argv, const char *letters, const struct option *options)
{
    if (!dh_sym_active() || optind > 1) return;
    for (int n = 1; n < argc; n++) dh_model_getopt_tables(argv[n], letters, options);
}

int dh_model_getopt(int argc, char *const *argv, const char *letters)
{
    dh_model_before_getopt(argc, argv, letters, 0);
    return getopt(argc, argv, letters);
}

int dh_model___posix_getopt(int argc, char *const *argv, const char *letters)
{
    extern int __posix_getopt(int, char *const *, const char *);
    dh_model_before_getopt(argc, argv, letters, 0);
    return __posix_getopt(argc, argv, letters);
}

int dh_model_getopt_long(int argc, char *const *argv, const char *letters, const struct option *options, int *index)
{
    dh_model_before_getopt(argc, argv, letters, options);
    return getopt_long(argc, argv, letters, options, index);
}

int dh_model_getopt_long_only(int argc, char *const *argv, const char *letters, const struct option *options, int *index)
{
    dh_model_before_getopt(argc, argv, letters, options);
    return getopt_long_only(argc, argv, letters, options, index);
}

// Whether `text` is an option of this parser or of its children.
static int dh_model_argp_tables(const char *text, const struct argp *parser)
{
    int has_value = 0;
    for (const struct argp_option *o = parser->options; o && (o->name || o->key || o->doc || o->group); o++) {
        if (!(o->flags & OPTION_ALIAS)) has_value = o->arg != 0;
        if (o->flags & OPTION_DOC) continue;
        if (dh_model_isgraph(o->key) && dh_model_is_short(text, o->key, has_value)) return 1;
        if (o->name && dh_model_is_long(text, o->name, has_value)) return 1;
    }
    for (const struct argp_child *child = parser->children; child && child->argp; child++)
        if (dh_model_argp_tables(text, child->argp)) return 1;
    return 0;
}

error_t dh_model_argp_parse(const struct argp *parser, int argc, char **argv, unsigned flags, int *index, void *input)
{
    if (dh_sym_active() && parser)
        for (int n = 1; n < argc; n++) dh_model_argp_tables(argv[n], parser);
    return argp_parse(parser, argc, argv, flags, index, input);
}
