"""Prints the content of the file: at the start, and each time watchdog reports a new set of files."""

import json
import sys
import threading
from pathlib import Path

from watchdog.events import FileSystemEventHandler
from watchdog.observers import Observer

directory, file = Path(sys.argv[1]), Path(sys.argv[1], sys.argv[2])


def print_content():
    # The file has a value and many copies of it. Truncated or mixed content does not.
    content = json.loads(file.read_text())
    value, copies = content["value"], content["copies"]
    for other in set(copies) - {value}:
        print("mixed:", value, other, flush=True)
    print("saw", value, len(copies), flush=True)


class Switched(FileSystemEventHandler):
    def on_moved(self, event):
        if Path(event.dest_path).name == "..data":
            print_content()


print_content()
observer = Observer()
observer.schedule(Switched(), str(directory))
observer.start()
print("watches", flush=True)
threading.Event().wait()
