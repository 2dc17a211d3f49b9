#include <stdlib.h>

int planted(int number);

int main(int argc, char **argv) { return argc != 2 || planted(atoi(argv[1])); }
