# The conda package. `make package` gives this file to rattler-build, with the version and the files of the tarball.
package:
  name: deadheat
  version: ${{ env.get("DEADHEAT_VERSION") }}

source:
  path: ${{ env.get("DEADHEAT_TREE") }}
  use_gitignore: false

build:
  script: cp -a bin include lib share "$PREFIX"
  dynamic_linking:
    # The programs use only the system's C and C++ libraries, and the parts for LLVM are loaded into it.
    binary_relocation: false

requirements:
  run:
    - __glibc >=2.34
    - clang 22.*
    - clangxx 22.*
    - lld 22.*
    # Programs are linked against this C library where the system has no headers.
    - sysroot_linux-64 >=2.34

about:
  summary: Finds, proves and replays concurrency bugs in C, C++ and Rust programs
  license: MIT OR Apache-2.0
