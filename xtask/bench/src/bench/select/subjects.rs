//! The programs and their inputs: four of our own in `benches/select`, and programs from Debian's sources, built as
//! `cargo xtask real` builds them.
//!
//! What a selection saves depends on how much a suite repeats itself, so the suites follow a rule, the paper's (its section
//! 2.1): a program's modes of work, then one input for each further option, in the order of its help, on the same data. The
//! router's and Lua's inputs each use other elements or parts of the language.

use crate::real::programs::PROGRAMS;
use crate::real::recipe::Program;

/// A program and a test suite of it.
pub struct Subject {
    /// How it is built.
    pub program: &'static Program,
    /// Tries of each candidate, and undirected runs under each input.
    pub tries: u32,
    /// How much work an input is, in the program's own unit: where all is compared, and where measuring alone is.
    pub sizes: [u32; 2],
    /// The same through ThreadSanitizer's interface, where every run takes several times as long.
    pub smaller: [u32; 2],
    /// Makes the directory ready in which every input runs; `INPUT` is a file of text, `SIZE` one of the sizes.
    pub setup: &'static str,
    /// What each command line begins with; `SIZE` stands for one of the sizes.
    pub common: &'static str,
    /// The rest of each, one a line.
    pub inputs: &'static str,
}

/// A program in one file of `benches/select`.
const fn own(name: &'static str, build: &'static str) -> Program {
    Program {
        name,
        package: "",
        needs: &[],
        prepare: "",
        build,
        rebuild: "",
        file: name,
        environment: &[],
        check: "",
        tasks: &[],
        known: &[],
        injected: None,
    }
}

const FFT: Program = own(
    "fft",
    "$CC -g -O2 \"$CASES/../../benches/select/fft.c\" -o fft -lm -pthread",
);
const LU: Program = own(
    "lu",
    "$CC -g -O2 \"$CASES/../../benches/select/lu.c\" -o lu -lm -pthread",
);
const ROUTER: Program = own(
    "router",
    "$CC -g -O2 \"$CASES/../../benches/select/router.c\" -o router -pthread",
);
const LUA: Program = Program {
    package: "lua5.4",
    needs: &["dpkg-dev"],
    ..own(
        "lua",
        "cd src
echo '#define DEB_HOST_MULTIARCH \"x86_64-linux-gnu\"' > lua5.4-deb-multiarch.h
for f in l*.c; do case $f in lua.c|luac.c) ;; *) $CC -g -O2 -DLUA_USE_POSIX -c $f;; esac; done
$CC -g -O2 -I. \"$CASES/../../benches/select/lua_workers.c\" l*.o -o ../lua -lm -pthread",
    )
};

const LUA_SCRIPTS: &str = r#"script() { { echo "local N = $SIZE"; cat; } > $1.lua; }
script count <<'END'
for i = 1, 20 * N do share.add('n') end
END
script strings <<'END'
local t = {}
for i = 1, 5 * N do t[#t + 1] = string.format('%05d', i * 7919 % 1000); share.put(t[#t]) end
table.sort(t)
print(table.concat(t, ','):gsub('0+', '.'):sub(1, 40))
END
script takes <<'END'
local n = 0
for i = 1, 5 * N do local s = share.take(); if s then n = n + #s:match('%d+') end end
share.add('taken', n)
END
script closures <<'END'
local function make(n) return function() n = n + 1; return n end end
local sum = 0
for i = 1, 10 * N do local f = make(i); f(); sum = sum + f() end
share.add('sum', sum)
END
script coroutines <<'END'
local function each(n) return coroutine.wrap(function() for i = 1, n do coroutine.yield(i) end end) end
for i in each(10 * N) do share.add('c', i) end
END
script errors <<'END'
for i = 1, 3 * N do local ok, e = pcall(function() error({i}) end); share.add('errors', e[1]) end
END
script tables <<'END'
local t = setmetatable({}, {__index = function(_, k) return k * 2 end})
for i = 1, 30 * N do t[i % 17] = (t[i] or 0) + 1 end
collectgarbage()
share.add('t', #t)
END
script numbers <<'END'
local x = 0
for i = 1, 20 * N do x = x + math.floor(math.sqrt(i)) // 3 + (i ~ i >> 2) % 5 end
share.add('x', x)
END
script recursion <<'END'
local function fib(n) return n < 2 and n or fib(n - 1) + fib(n - 2) end
for i = 1, N // 10 do share.add('fib', fib(12)) end
END
script varargs <<'END'
local function count(...) return select('#', ...), ... end
local n = 0
for i = 1, 10 * N do n = n + table.pack(count(table.unpack({i, i, i}))).n end
share.add('n', n)
END
script loads <<'END'
for i = 1, N // 2 do share.add('loaded', load('local a = ... return a + ' .. i)(i)) end
END"#;

/// Makes files of text: `a` of the size, `b` of a sixth of it, `c` of a line, `d` of nothing.
macro_rules! texts {
    () => {
        "head -c $SIZE \"$INPUT\" > a; head -c $((SIZE / 6)) a > b; head -c 100 a > c; : > d\n"
    };
}

/// All of them.
pub fn all() -> Vec<Subject> {
    let mut all = vec![
        Subject {
            program: &FFT,
            tries: 5,
            sizes: [14, 20],
            smaller: [12, 18],
            setup: "",
            common: "-mSIZE",
            inputs: "-p1
-p2
-p4
-p4 -m16
-p2 -t
-p4 -t
-p4 -s
-p4 -r
-p2 -m12 -z
-p4 -t -s -r
-p3
-p8
-p1 -t
-p2 -s
-p2 -r
-p4 -z",
        },
        Subject {
            program: &LU,
            tries: 5,
            sizes: [120, 1000],
            smaller: [120, 400],
            setup: "",
            common: "-nSIZE",
            inputs: "-p1
-p2
-p4
-n160 -b16 -p4
-p4 -t
-p4 -s
-n200 -b7 -p3
-p4 -d -o
-p4 -t -s
-n8 -p2
-p3
-p8
-p2 -b16
-p2 -t
-p2 -s
-p2 -d",
        },
        Subject {
            program: &ROUTER,
            tries: 5,
            sizes: [2000, 400_000],
            smaller: [1000, 100_000],
            setup: "",
            common: "-n SIZE",
            inputs: "cx cx
ckx lkx
rx u
rx rx
rnx rnx u
lq gx
cq lq grx
htx fx
hfex efx
sx mx
ckq rtq u glx
cklq gnhx grx u
mq ghx
nlx nlx
efsmx ckl u
tq gmx gfx",
        },
        Subject {
            program: &LUA,
            tries: 5,
            sizes: [1000, 40_000],
            smaller: [200, 8000],
            setup: LUA_SCRIPTS,
            common: "",
            inputs: "count.lua count.lua
-u count.lua count.lua
strings.lua takes.lua
closures.lua closures.lua
coroutines.lua count.lua
errors.lua tables.lua
tables.lua tables.lua
strings.lua strings.lua
-u closures.lua takes.lua errors.lua
strings.lua
numbers.lua numbers.lua
recursion.lua recursion.lua
varargs.lua varargs.lua
loads.lua loads.lua
coroutines.lua coroutines.lua
errors.lua errors.lua",
        },
    ];
    let packaged = |name: &str| PROGRAMS.iter().find(|p| p.name == name);
    all.extend(packaged("pbzip2").map(|program| Subject {
        program,
        tries: 1,
        sizes: [210_000, 3_000_000],
        smaller: [210_000, 1_500_000],
        setup: concat!(
            texts!(),
            "for f in a b; do \"$PROGRAM\" -k -p2 -b1 $f; done; cat b > e; bzip2 -k e"
        ),
        common: "-k -f",
        inputs: "-p4 -b1 a
-p2 -1 b
-p1 a
-d -p4 a.bz2
-d -p2 e.bz2
-t -p4 a.bz2
-p4 c
-p4 -r -b1 a
-c -p4 -b1 a
-v -p3 -b1 a b
-p4 -b2 a
-p4 -b1 -m1 a
-p4 -b1 -q a
-p4 -b1 -S512 a
-p4 -b1 -z a
-p4 -d --ignore-trailing-garbage=1 a.bz2",
    }));
    all.extend(packaged("xz").map(|program| Subject {
        program,
        tries: 1,
        sizes: [50_000, 2_000_000],
        smaller: [35_000, 500_000],
        setup: concat!(
            texts!(),
            "\"$PROGRAM\" -k -T2 -0 --block-size=16KiB a; \"$PROGRAM\" -k -0 b"
        ),
        common: "-k -f -T2 -0 --block-size=16KiB",
        inputs: "-1 a
-T4 a
-T1 b
-d a.xz
-d -T4 b.xz
-t a.xz
-l a.xz
c
-c b
--check=sha256 b
-d --single-stream a.xz
-d --no-sparse a.xz
-S .x a
-F xz a
-d --ignore-check a.xz
-e b",
    }));
    all.extend(packaged("zstd").map(|program| Subject {
        program,
        tries: 1,
        sizes: [600_000, 40_000_000],
        smaller: [600_000, 8_000_000],
        setup: concat!(texts!(), "\"$PROGRAM\" -q -k a b; head -c 20000 a > dictionary"),
        common: "-q -f -T2 -1",
        inputs: "-B65536 a
-T1 a
-3 -B65536 b
-T4 --long=20 a
-d a.zst -o a.out
-t a.zst
--rsyncable a
c d
-c -B65536 a
--no-check -B65536 a b
-B65536 a -o out.zst
-B65536 -k a
-B65536 -D dictionary a
-B65536 -v a
-B65536 --trace log a
-B65536 --progress a",
    }));
    all.extend(packaged("squashfs").map(|program| Subject {
        program,
        tries: 1,
        sizes: [40_000, 8_000_000],
        smaller: [40_000, 4_000_000],
        setup: concat!(
            texts!(),
            "mkdir -p in/more; split -n 6 a in/part; cp b c d in; cp b in/more"
        ),
        common: "in out.sq -noappend -processors 2 -no-progress -quiet -mem 64M",
        inputs: "-comp gzip
-b 4096
-b 8192 -processors 1
-processors 4
-no-fragments
-always-use-fragments -b 4096
-no-duplicates
-no-strip
-noI
-noId
-noD
-noF
-noX
-no-exports
-no-sparse
-all-root",
    }));
    all
}
