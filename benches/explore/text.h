// Standard input as one text, for the drivers.
#include <stdio.h>

static char text[1 << 16];

// Its length; a zero byte follows it.
static size_t read_text(void) { return fread(text, 1, sizeof text - 1, stdin); }
