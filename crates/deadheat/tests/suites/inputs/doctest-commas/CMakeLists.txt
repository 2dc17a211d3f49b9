cmake_minimum_required(VERSION 3.20)
project(commas CXX)
find_package(doctest REQUIRED)
find_package(Threads REQUIRED)
enable_testing()
add_executable(commas commas.cpp)
target_link_libraries(commas doctest::doctest Threads::Threads)
# One test for each case, with the comma not escaped.
foreach(name "push, then pop" "empty")
  add_test(NAME "${name}" COMMAND commas "--test-case=${name}")
endforeach()
# These reporters print no summary.
add_test(NAME quiet_typo COMMAND commas --test-case=emty --reporters=xml)
add_test(NAME quiet COMMAND commas --test-case=empty --reporters=xml)
