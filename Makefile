# Builds, tries and tests deadheat on a fresh Debian 12 with Rust. What is missing is installed with
# apt-get when root, else named; each step says what it runs.

CARGO ?= cargo
PREFIX ?= /usr/local
XTASK = $(CARGO) xtask

.PHONY: all demo check test test-full install uninstall package bench clean

all:
	$(XTASK) deps
	$(XTASK) build

# A small bank whose books balance in nearly every ordinary run, and a run in which they do not.
demo: export XTASK_QUIET = 1
demo: all
	@mkdir -p target
	dist/bin/deadheat cc -g -O1 -pthread examples/bank.c -o target/bank
	@for run in 1 2 3 4 5 6 7 8 9 10; do \
	  target/bank || echo "(this ordinary run met the bug by chance)"; done
	@echo "--- ten ordinary runs. Now: deadheat hunt -- target/bank"
	@dist/bin/deadheat hunt -- target/bank; status=$$?; \
	  if [ $$status -ne 1 ]; then echo "demo: expected a proven race (exit status 1), got $$status"; exit 1; fi

# Before a commit: lint, unit tests, compatibility, and one case of each kind, with the debug build of the tool.
check:
	$(XTASK) deps
	$(XTASK) test --quick

# Lint, all but the longest tests, and a cross-section of the cases, with the build that we ship.
test:
	$(XTASK) deps --tests
	$(XTASK) test

# The same, then all tests with the debug build of the tool, the slow ones too, and every case at every optimisation level
# and with nine seeds.
test-full: test
	$(XTASK) deps --full
	$(CARGO) test --workspace -- --include-ignored
	$(XTASK) cases --full

install: all
	$(XTASK) install $(PREFIX)

uninstall:
	$(XTASK) uninstall $(PREFIX)

package:
	$(XTASK) deps
	$(XTASK) build --every-llvm
	$(XTASK) package

bench: all
	$(XTASK) bench

clean:
	$(CARGO) clean
	rm -rf dist
