CFLAGS = -g -O1 -w -pthread

server: server.c libspin.so
	$(CC) $(CFLAGS) server.c -L. -lspin -Wl,-rpath,$(CURDIR) -o $@

# Without unwind tables it is not rewritten, and stays unseen code.
libspin.so: spin.c
	cc -fno-asynchronous-unwind-tables -shared -fPIC -O1 spin.c -o $@

client: client.c
	cc client.c -o $@

check: $(addprefix check-,1 2 3 4 5 race)

check-%: count
	echo $* > $@.in && ./count $@.in && rm $@.in
