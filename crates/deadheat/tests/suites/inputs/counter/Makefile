# The objects lack their dependency on the header.
CC = gcc

test_counter: tests/test_counter.o src/counter.o
	$(CC) -pthread -o $@ $^

check: test_counter
	./test_counter parallel
