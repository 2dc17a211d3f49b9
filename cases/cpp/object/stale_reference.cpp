//@ expect: crash
// A reference into a vector is read after the vector has grown.
#include <thread>
#include <vector>

std::vector<long> samples(8);
volatile long seen;

int main() {
    std::thread([] {
        long &last = samples.back();
        samples.push_back(1);
        seen = last;
    }).join();
}
