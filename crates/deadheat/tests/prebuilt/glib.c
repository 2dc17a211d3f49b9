#include <glib.h>

static GMutex first, second;
static int value;

static void beside(GThreadFunc work) {
    GThread *thread = g_thread_new("other", work, &value);
    work(NULL);
    g_thread_join(thread);
}

static gpointer lock_both(gpointer is_reversed) {
    g_mutex_lock(is_reversed ? &second : &first);
    g_mutex_lock(is_reversed ? &first : &second);
    g_mutex_unlock(&first);
    g_mutex_unlock(&second);
    return NULL;
}

static gpointer use_once(gpointer unused) {
    static gsize is_ready;
    if (g_once_init_enter(&is_ready)) {
        value = 7;
        g_once_init_leave(&is_ready, 1);
    }
    g_assert_cmpint(value, ==, 7);
    return NULL;
}

// GLib reads its seed from a stream of the random device.
static gpointer lock_at_random(gpointer unused) {
    for (int rounds = g_random_int_range(1, 5); rounds > 0; rounds--) {
        g_mutex_lock(&first);
        value++;
        g_mutex_unlock(&first);
    }
    return NULL;
}

static void swapped(void) { beside(lock_both); }
static void once(void) { beside(use_once); }
static void at_random(void) { beside(lock_at_random); }
static void alone(void) { lock_both(NULL); }
static void skipped(void) { g_test_skip("not here"); }

int main(int count, char **arguments) {
    g_test_init(&count, &arguments, NULL);
    g_test_add_func("/locks/swapped", swapped);
    g_test_add_func("/locks/random", at_random);
    g_test_add_func("/locks/alone", alone);
    g_test_add_func("/once", once);
    g_test_add_func("/skipped", skipped);
    return g_test_run();
}
