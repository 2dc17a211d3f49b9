"""The gdb side of `deadheat replay --gdb`. It starts in `session.main`."""
