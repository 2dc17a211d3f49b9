// Parses standard input with http-parser as requests or responses, and the address of each request.
#include "http_parser.h"
#include "text.h"

static int address(http_parser *parser, const char *at, size_t length)
{
    struct http_parser_url parts;
    http_parser_url_init(&parts);
    http_parser_parse_url(at, length, parser->method == HTTP_CONNECT, &parts);
    return 0;
}

int main(void)
{
    http_parser parser;
    http_parser_settings settings = {.on_url = address};
    http_parser_init(&parser, HTTP_BOTH);
    http_parser_execute(&parser, &settings, text, read_text());
    http_parser_execute(&parser, &settings, text, 0);
    return 0;
}
