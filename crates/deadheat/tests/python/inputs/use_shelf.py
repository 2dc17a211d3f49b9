import sys
import threading

import shelf

book, titles, books = shelf.Book(), {"title": bytearray(9)}, [1, 2]
lock, done = threading.Lock(), threading.Event()


def retitle():
    titles["title"] = bytearray(9)


def retitle_until_done():
    while not done.is_set():
        retitle()


def lend_under_lock():
    with lock:
        book.faulty_lend()


first, second = {
    "field": (book.faulty_lend, book.faulty_lend),
    "borrowed": (lambda: shelf.faulty_title_length(titles), retitle),
    "list": (lambda: shelf.faulty_last(books), books.clear),
    "cycle": (lambda: shelf.faulty_move(True), lambda: shelf.faulty_move(False)),
    "section": (book.lend, book.lend),
    "lock": (lend_under_lock, lend_under_lock),
    "loop": (retitle_until_done, lambda: (shelf.title_length(titles), done.set())),
}[sys.argv[1]]
for thread in [threading.Thread(target=first), threading.Thread(target=second)]:
    thread.start()
