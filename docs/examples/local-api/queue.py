"""Processes messages one by one, and extends the visibility timeout of each as long as it takes.

A message may be delivered more than once, so the work must allow for that. An alarm ends the work
3 s before another consumer can get its message.
"""

import json
import os
import signal
import sys
import threading
import time
import urllib.error
import urllib.request

QUEUE = os.environ.get("QUORATE_URL", "http://localhost:8082") + "/v1/queues/mails"


def ask(path, **body):
    request = urllib.request.Request(f"{QUEUE}/{path}", json.dumps(body).encode(), {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=330) as answer:
            return json.loads(answer.read() or "null")
    except urllib.error.HTTPError as error:
        raise RuntimeError(json.load(error)["detail"]) from None


def work(message):
    print(f"attempt {message['attempts']} of {message['payload']}")


def handle(message):
    receipt, done = message["receipt"], threading.Event()

    def extend() -> float:
        """Postpones the alarm, and returns the seconds until then."""
        asked = time.monotonic()
        valid_for = float(ask(f"{receipt}/extend", visibility=60)["validFor"])
        left = max(asked + valid_for - 3 - time.monotonic(), 0.001)
        if not done.is_set():
            signal.setitimer(signal.ITIMER_REAL, left)
        return left

    def keep(left: float) -> None:
        while not done.wait(left / 3):
            left = extend()

    signal.signal(signal.SIGALRM, lambda *_: done.is_set() or sys.exit("the message is lost"))
    threading.Thread(target=keep, args=[extend()], daemon=True).start()
    try:
        work(message)
    except Exception:
        done.set()
        # Without a delay, a short outage would use up its attempts.
        ask(f"{receipt}/release", delay=2 ** min(message["attempts"], 8))
        raise
    done.set()
    ask(f"{receipt}/ack")


ask("messages", payload="hello", name="order-8")
while messages := ask("receive", wait=1, visibility=60)["messages"]:
    handle(messages[0])
