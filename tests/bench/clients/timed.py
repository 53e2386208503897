"""Repeats an operation, and prints its records: PRIMITIVE NAME PAYLOAD MILLISECONDS ADDRESS..."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from threading import Event
from time import monotonic

import quorate

PRIMITIVE, NAME, PAYLOAD, MILLISECONDS, *ADDRESSES = sys.argv[1:]
BEGIN = monotonic()


def repeat(number: int) -> list[dict[str, float]]:
    client, over = quorate.Client(ADDRESSES[number]), Event()
    records: list[dict[str, float]] = []

    def record(value: int) -> None:
        start, end = records[-1]["end"] if records else 0, (monotonic() - BEGIN) * 1000
        records.append({"client": number, "start": start, "end": end, "value": value})
        if end > int(MILLISECONDS):
            over.set()

    def send_next(_: object) -> None:
        record(0)
        if not over.is_set():
            client.queue(NAME).send(PAYLOAD)

    if PRIMITIVE == "queue":
        client.queue(NAME).send(PAYLOAD)
        client.queue(NAME).work(send_next, stop=over)
    while not over.is_set():
        if PRIMITIVE == "counter":
            record(client.counter(NAME).add())
        else:
            with client.lock(NAME):
                pass
            record(0)
    return records


with ThreadPoolExecutor(len(ADDRESSES)) as pool:
    for of_client in pool.map(repeat, range(len(ADDRESSES))):
        print("\n".join(map(json.dumps, of_client)))
