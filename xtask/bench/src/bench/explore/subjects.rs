//! The programs: Debian's sources, each with a driver of `benches/explore` that reads standard input, and one short seed.

/// A program that reads standard input.
pub struct Subject {
    pub name: &'static str,
    /// Debian's source package.
    pub package: &'static str,
    /// Run in its tree: makes `$OUT` by `$CC` or `$CXX`, which hold all flags; the drivers are in `$DRIVERS`.
    pub build: &'static str,
    /// Prints the first input.
    pub seed: &'static str,
}

/// All of them.
pub const SUBJECTS: [Subject; 6] = [
    Subject {
        name: "cjson",
        package: "cjson",
        build: "$CC -I. \"$DRIVERS/cjson.c\" cJSON.c -lm -o \"$OUT\"",
        seed: "printf '{\"a\":1}'",
    },
    Subject {
        name: "libyaml",
        package: "libyaml",
        build: "$CC -Iinclude -DYAML_VERSION_MAJOR=0 -DYAML_VERSION_MINOR=2 -DYAML_VERSION_PATCH=5 \
                -DYAML_VERSION_STRING='\"0.2.5\"' \"$DRIVERS/libyaml.c\" src/*.c -o \"$OUT\"",
        seed: "echo 'a: 1'",
    },
    Subject {
        name: "tinyxml2",
        package: "tinyxml2",
        build: "$CXX -I. \"$DRIVERS/tinyxml2.cpp\" tinyxml2.cpp -o \"$OUT\"",
        seed: "printf '<a b=\"1\">c</a>'",
    },
    Subject {
        name: "http-parser",
        package: "http-parser",
        build: "$CC -I. \"$DRIVERS/http-parser.c\" http_parser.c -o \"$OUT\"",
        seed: "printf 'GET /a HTTP/1.1\\r\\nHost: b\\r\\n\\r\\n'",
    },
    Subject {
        name: "minigzip",
        package: "zlib",
        build: "$CC -I. -DHAVE_UNISTD_H -w \"$DRIVERS/minigzip.c\" *.c -o \"$OUT\"",
        seed: "echo 'hello, hello' | gzip -n",
    },
    Subject {
        name: "lua",
        package: "lua5.4",
        build: "cd src
echo '#define DEB_HOST_MULTIARCH \"x86_64-linux-gnu\"' > lua5.4-deb-multiarch.h
$CC -I. -DLUA_USE_POSIX '-Dluai_makeseed(L)=1' \"$DRIVERS/lua.c\" \
$(ls l*.c | grep -vx 'luac\\?.c\\|linit.c\\|liolib.c\\|loslib.c\\|loadlib.c\\|ldblib.c') -lm -o \"$OUT\"",
        seed: "echo 'local a = 1 print(a + 2, \"b\")'",
    },
];
