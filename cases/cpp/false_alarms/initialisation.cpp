//@ expect: real
//@ stages: hunt scan
// A constructor needs no lock: nobody knows the object yet. After it was published somebody does.
#include <mutex>
#include <thread>

struct Account {
    explicit Account(int start) : balance(start), visits(0) {}
    int balance, visits;
};
Account *shared;
std::mutex lock;

static void visit() {
    for (bool done = false; !done; std::this_thread::yield()) {
        std::lock_guard<std::mutex> guard(lock);
        done = shared != nullptr;
        if (done) {
            shared->balance++;
            shared->visits = 1; // RACE!(a)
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
