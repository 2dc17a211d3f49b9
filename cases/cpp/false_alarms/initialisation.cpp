//@ expect: real
//@ stages: hunt scan
// A constructor needs no lock: nobody knows the object yet. After it was published somebody does.
#include <mutex>
#include <thread>

struct Account {
    explicit Account(int start) : balance(start), visits(0) {} // MAY(hunt:b) MAY(hunt:c) handed over under the lock
    int balance, visits;
};
Account *shared;
std::mutex lock;

static void visit() {
    for (bool done = false; !done; std::this_thread::yield()) {
        std::lock_guard<std::mutex> guard(lock);
        done = shared != nullptr;
        if (done) {
            shared->balance++; // MAY(hunt:b) the same
            shared->visits = 1; // RACE!(a) MAY(hunt:c) the same
        }
    }
}

int main() {
    std::thread visitor(visit);
    auto *account = new Account(100);
    lock.lock();
    shared = account;
    lock.unlock();
    account->visits = 2; // RACE!(a)
    visitor.join();
}
