// Parses standard input with cJSON, prints it, copies and compares it, and minifies the text.
#include "cJSON.h"
#include "text.h"
#include <stdlib.h>

int main(void)
{
    read_text();
    cJSON *value = cJSON_Parse(text);
    if (value) {
        free(cJSON_Print(value));
        free(cJSON_PrintUnformatted(value));
        cJSON *copy = cJSON_Duplicate(value, 1);
        cJSON_Compare(value, copy, 1);
        cJSON_Delete(copy);
        cJSON_Delete(value);
    }
    cJSON_Minify(text);
    return 0;
}
