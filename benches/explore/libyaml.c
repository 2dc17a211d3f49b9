// Loads the documents of standard input with libyaml and dumps them again.
#include "text.h"
#include <yaml.h>

static int discard(void *context, unsigned char *bytes, size_t length) { return 1; }

int main(void)
{
    yaml_parser_t parser;
    yaml_emitter_t emitter;
    yaml_document_t document;
    yaml_parser_initialize(&parser);
    yaml_emitter_initialize(&emitter);
    yaml_parser_set_input_string(&parser, (unsigned char *)text, read_text());
    yaml_emitter_set_output(&emitter, discard, NULL);
    for (int more = 1; more && yaml_parser_load(&parser, &document);) {
        more = yaml_document_get_root_node(&document) != NULL;
        more &= yaml_emitter_dump(&emitter, &document);
    }
    yaml_emitter_delete(&emitter);
    yaml_parser_delete(&parser);
    return 0;
}
