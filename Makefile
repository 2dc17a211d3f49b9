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

# Before a commit: lint, unit tests, compatibility, and one case of each kind. It installs the debug build of the tool
# into target/check, since the release build takes minutes after each change.
QUICK_TESTS = $(CARGO) test --workspace --exclude deadheat-pass --lib --bins --test released_layouts --test compatibility
BUILD_DIR = $(abspath $(or $(CARGO_TARGET_DIR),target))

check: export DEADHEAT_DIST = $(BUILD_DIR)/check
check:
	$(XTASK) deps
	$(XTASK) lint
	$(QUICK_TESTS) --no-run
	$(XTASK) build --dist $(DEADHEAT_DIST) --tool $(BUILD_DIR)/debug/deadheat
	$(QUICK_TESTS) --quiet
	$(XTASK) cases --smoke

# Lint, every test, and a cross-section of the cases.
test: export XTASK_QUICK_TOOL = 1
test:
	$(XTASK) deps --tests
	$(XTASK) test
	$(XTASK) cases --cross-section

# The same, with every case at every optimisation level and with nine seeds.
test-full: all
	$(XTASK) deps --tests
	$(XTASK) lint
	$(CARGO) test --workspace
	$(XTASK) deps --full
	$(CARGO) test --workspace --test suites --test search --test footprint --test html --test exploring --test durability -- --ignored
	$(XTASK) cases --full

install: all
	$(XTASK) install $(PREFIX)

uninstall:
	$(XTASK) uninstall $(PREFIX)

package: all
	$(XTASK) package

bench: all
	$(XTASK) bench

clean:
	$(CARGO) clean
	rm -rf dist
