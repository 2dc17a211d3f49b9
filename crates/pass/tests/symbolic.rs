//! The symbolic pass leaves valid IR. A release build of clang does not check that, and may crash or miscompile.

use std::io::Write;
use std::process::{Command, Stdio};

fn verify(source: &str) {
    let plugin = crate::support::plugin();
    for level in ["-O0", "-O1"] {
        let mut clang = Command::new("clang-22")
            .arg(format!("-fpass-plugin={}", plugin.display()))
            .args(["-Xclang", "-load", "-Xclang"])
            .arg(&plugin)
            .args(["-mllvm", "-deadheat-symbolic", "-fverify-intermediate-code", level])
            .args(["-fno-crash-diagnostics", "-g", "-xc", "-c", "-", "-o", "/dev/null"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        clang.stdin.take().unwrap().write_all(source.as_bytes()).unwrap();
        assert!(clang.wait().unwrap().success(), "{level}: {source}");
    }
}

#[test]
fn a_parameter_may_be_the_size_of_the_first_allocation_on_the_stack() {
    verify("void use(char *); void f(unsigned long n) { use(__builtin_alloca(n)); }");
    verify("void use(char *); void f(unsigned long n, ...) { char a[8]; use(__builtin_alloca(n)); use(a); }");
    verify("void use(char *); int main(int n, char **v) { use(__builtin_alloca(n)); use(v[0]); }");
}
