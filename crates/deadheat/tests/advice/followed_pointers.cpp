// Two races on blocks that are only reached through pointer fields. The types of those fields fit the blocks by chance.
#include <cstdlib>
#include <memory>
#include <thread>

struct Task {
    void (*work)(void *);
    void *data;
    Task *next;
};

int sum;
static void add(void *number) { sum += *(int *)number; }

__attribute__((noinline)) void run(Task *task) {
    task->work(task->data);
}

class Handler {
    struct Private {
        long padding[11];
        bool reported;
    };
    std::unique_ptr<Private> m_priv = std::make_unique<Private>();

public:
    __attribute__((noinline)) void report() {
        m_priv->reported = true;
    }
};

int main() {
    int *numbers = (int *)calloc(10, sizeof(int));
    Task task = {add, numbers, nullptr};
    Handler handler;
    std::thread other([&] {
        run(&task);
        handler.report();
    });
    numbers[0] = 1;
    handler.report();
    other.join();
    free(numbers);
}
