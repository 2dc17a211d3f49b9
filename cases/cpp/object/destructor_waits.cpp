//@ expect: none
// The destructor of the object's own class waits for the thread that makes virtual calls: until then its table stays.
#include <pthread.h>

struct Job {
    virtual void work() {}
    virtual ~Job() {}
};

struct Background : Job {
    pthread_t thread;
    void work() override {}
    ~Background() override { pthread_join(thread, nullptr); }
};

static void *run(void *job) {
    static_cast<Job *>(job)->work();
    return nullptr;
}

int main() {
    auto *job = new Background;
    pthread_create(&job->thread, nullptr, run, job);
    delete job;
}
