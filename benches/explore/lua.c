// Runs standard input as a Lua script, with the libraries that touch nothing outside, in bounded time and memory.
#include "lauxlib.h"
#include "lualib.h"
#include "text.h"
#include <stdlib.h>

static void *allocate(void *context, void *block, size_t old, size_t size)
{
    static size_t given;
    if (size == 0) {
        free(block);
        return NULL;
    }
    given += size;
    return given < 8 << 20 ? realloc(block, size) : NULL;
}

static void enough(lua_State *lua, lua_Debug *where) { exit(0); }

int main(void)
{
    static const luaL_Reg libraries[] = {
        {"_G", luaopen_base},   {"string", luaopen_string}, {"table", luaopen_table},
        {"math", luaopen_math}, {"utf8", luaopen_utf8},     {"coroutine", luaopen_coroutine},
    };
    lua_State *lua = lua_newstate(allocate, NULL);
    for (size_t i = 0; i < sizeof libraries / sizeof *libraries; i++)
        luaL_requiref(lua, libraries[i].name, libraries[i].func, 1);
    lua_sethook(lua, enough, LUA_MASKCOUNT, 20000);
    if (luaL_loadbufferx(lua, text, read_text(), "script", "t") == LUA_OK) lua_pcall(lua, 0, 0, 0);
    lua_close(lua);
    return 0;
}
