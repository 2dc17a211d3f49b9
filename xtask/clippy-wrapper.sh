#!/bin/sh
# Cargo calls this with rustc's command line. A library is compiled twice, with and without its tests, but linted once.
case " $* " in *" --crate-type lib "*) exec "$@" ;; esac
exec clippy-driver "$@"
