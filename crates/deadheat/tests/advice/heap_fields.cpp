// Races on parts of heap blocks. Only the array of integers has no field.
#include <memory>
#include <thread>
#include <vector>
#include <mutex>
#include <cstdlib>
#include <string>
struct Stats { long hits, misses; };
struct Cache { std::mutex m; int size = 0; Stats stats{}; std::vector<int> keys; };
typedef struct { int id; int state; } Slot;
struct Decoy { int a, b, c, d; };
struct Item { long first, work; };
struct Queue {
  long padding[3], count;
  __attribute__((noinline)) void push(const Item *item, long) { count += item != nullptr; }
};
int main(int n, char **v) {
  auto shared = std::make_shared<Cache>(); auto own = std::make_unique<Cache>();
  Slot *slots = (Slot *)calloc(10, sizeof(Slot)); int *plain = new int[4](); Decoy *decoy = new Decoy();
  std::vector<Queue> queues(8); Item item{};
  std::thread t([&] {
    queues[2].push(&item, item.work);
    { std::lock_guard<std::mutex> g(shared->m); shared->stats.misses++; }
    own->keys.push_back(1);
    slots[7].state = 1;
    plain[1] = decoy->a;
  });
  shared->stats.misses++;
  n += own->keys.size();
  slots[7].state = 2;
  plain[1] = 3;
  queues[2].push(&item, item.work);
  t.join(); return n == 99;
}
