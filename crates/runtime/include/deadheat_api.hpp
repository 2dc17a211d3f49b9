// Generated tests for concurrent data structures, in C++17. List a constructor and operations:
//
//     deadheat::Test([] { return Queue<deadheat::Payload>(2); })
//         .op("push", [](auto& queue, deadheat::Payload item) { return queue.push(std::move(item)); })
//         .op("pop", [](auto& queue) { return queue.pop(); })
//         .run();
//
// `deadheat test` generates scenarios from them and searches the schedules of each. It reports data races, crashes,
// results that no serial order of the calls gives, calls that stay blocked, and a `Payload` that is destroyed twice or
// never. Without deadheat, the same test is a short stress test, which throws `deadheat::Failure`.
//
// deadheat_api/builder.hpp has the methods. `deadheat c++` finds these files by itself; for another compiler, copy
// them or add their directory with -I. A process may run only one generated test at a time.
#pragma once

#include "deadheat_api/builder.hpp"
