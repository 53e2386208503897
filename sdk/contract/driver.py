"""Does the tasks of the contract test with the client for Python: MODEL TASK NAME [VALUE]."""

import asyncio
import ctypes
import multiprocessing
import os
import signal
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import quorate

WORKERS, ROUNDS = 3, 2
STALL = 20
# With these values, work never looks at its grant.
UNCHECKED = ("unchecked", "heedless")
MODEL, TASK, NAME, VALUE = [*sys.argv[1:], ""][:4]
PERMITS = 2 if VALUE == "permits" else None
QUORUM = "world" if VALUE == "world" else None
SHARED = VALUE == "shared"
client, aio, stop = quorate.Client(), quorate.aio.Client(), threading.Event()


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def handle(message: quorate.Message) -> None:
    say("message", message.attempts, message.payload.hex())
    if message.payload == b"flaky" and message.attempts == 1:
        raise OSError("the database is down")
    if message.payload == b"early":
        raise quorate.Retry(7200)


def show(config: quorate.Config) -> None:
    say("config", config.files["a.yaml"].hex(), config.files["b/c.yaml"].hex())


def take(config: quorate.Config) -> None:
    if b"bad" in config.files["a.yaml"]:
        raise ValueError(config.files["a.yaml"])
    show(config)


def toil(grant: quorate.Grant) -> None:
    """Only in a thread does this work look at its grant."""
    try:
        say("began", grant.token)
        if VALUE == "stalled":
            # Unlike CDLL, this keeps the interpreter's lock during the call.
            ctypes.PyDLL(None).sleep(STALL)
        if VALUE == "forking" and os.fork():
            os.wait()
        while not stop.is_set():
            if MODEL == "thread" and VALUE not in UNCHECKED:
                grant.sleep(0.2)
            else:
                with suppress(Exception):
                    time.sleep(0.2)
            say("work")
        sys.exit()
    finally:
        say("stopped")


def increment() -> None:
    for _ in range(ROUNDS):
        with client.lock(NAME) as lock:
            value = client.counter(NAME).get()
            if client.counter(NAME).compare_and_set(value, value + 1):
                say("set", value, lock.token)


def options(mode: str) -> dict[str, Any]:
    return {"ttl": 10, "shared": mode == "shared", "permits": 2 if mode == "permits" else None}


def await_writer() -> None:
    """The test raises the counter when a writer waits for the lock."""
    say("began")
    while not client.counter(NAME).get():
        time.sleep(0.2)


def await_file() -> None:
    """The test ends a job by creating the file VALUE."""
    say("began")
    while not Path(VALUE).exists():
        time.sleep(0.05)


def nest(modes: list[str]) -> None:
    """Takes the lock in each mode, within the block of the mode before."""
    if not modes:
        say("result", "nested")
    elif modes[0] == "writer":
        await_writer()
        nest(modes[1:])
    else:
        with client.lock(NAME, **options(modes[0])):
            nest(modes[1:])


def perform() -> None:
    match TASK:
        case "nest":
            nest(VALUE.split(","))
        case "lead":
            client.lead(NAME, toil, stop=stop, interrupt=VALUE != "heedless")
        case "hold":
            with client.lock(
                NAME, wait=0, shared=SHARED, permits=PERMITS, cluster_quorum=QUORUM
            ) as lock:
                toil(lock)
        case "once":
            with client.lock(NAME, min_hold=3600):
                pass
            say("result", "ran")
        case "outlast":
            with client.lock(NAME, shared=True, interrupt=False):
                await_file()
        case "serve":
            with client.lock(NAME, ttl=3600):
                await_file()
            say("result", "closed")
            stop.wait()
        case "contend":
            client.counter(NAME).get()  # the client is in use before it is shared
            fork = multiprocessing.get_context("fork").Process
            start = threading.Thread if MODEL == "thread" else fork
            for _ in range(WORKERS):
                start(target=increment).start()
        case "add":
            say("result", client.counter(NAME).add(key=VALUE or None))
        case "send":
            say("result", client.queue(NAME).send(b"\xff\0", name=VALUE or None))
        case "submit":
            sent = client.queue(NAME).send("once", name=VALUE)
            say("result", str(isinstance(sent, quorate.Sent) and sent.duplicate).lower())
        case "schedule":
            say("result", client.queue(NAME).send("scheduled", delay=3600))
        case "consume":
            client.queue(NAME).work(toil if VALUE == "slow" else handle, stop=stop)
        case "limited":
            client.queue(NAME).work(toil, stop=stop, timeout=1)
        case "watch" | "follow":
            with client.watch(NAME, take):
                stop.wait()


async def toil_async(grant: quorate.Grant) -> None:
    try:
        say("began", grant.token)
        while True:
            if VALUE == "blocking":
                time.sleep(0.2)
            else:
                await asyncio.sleep(0.2)
            say("work")
    finally:
        say("stopped")


async def increment_async() -> None:
    for _ in range(ROUNDS):
        async with aio.lock(NAME) as lock:
            value = await aio.counter(NAME).get()
            if await aio.counter(NAME).compare_and_set(value, value + 1):
                say("set", value, lock.token)


async def handle_async(message: quorate.Message) -> None:
    handle(message)


async def return_when_cancelled(message: quorate.Message) -> None:
    with suppress(asyncio.CancelledError):
        await toil_async(message)


async def nest_async(modes: list[str]) -> None:
    if not modes:
        say("result", "nested")
    elif modes[0] == "writer":
        await_writer()
        await nest_async(modes[1:])
    else:
        async with aio.lock(NAME, **options(modes[0])):
            await nest_async(modes[1:])


async def perform_async() -> None:
    if task := asyncio.current_task():
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    match TASK:
        case "nest":
            await nest_async(VALUE.split(","))
        case "lead":
            await aio.lead(NAME, toil_async)
        case "hold":
            async with aio.lock(
                NAME, wait=0, shared=SHARED, permits=PERMITS, cluster_quorum=QUORUM
            ) as lock:
                await toil_async(lock)
        case "once":
            async with aio.lock(NAME, min_hold=3600):
                pass
            say("result", "ran")
        case "outlast":
            async with aio.lock(NAME, shared=True):
                await_file()
        case "serve":
            async with aio.lock(NAME, ttl=3600):
                await_file()
            say("result", "closed")
            await asyncio.Event().wait()
        case "contend":
            await asyncio.gather(*(increment_async() for _ in range(WORKERS)))
        case "add":
            say("result", await aio.counter(NAME).add(key=VALUE or None))
        case "send":
            say("result", await aio.queue(NAME).send(b"\xff\0", name=VALUE or None))
        case "submit":
            sent = await aio.queue(NAME).send("once", name=VALUE)
            say("result", str(isinstance(sent, quorate.Sent) and sent.duplicate).lower())
        case "schedule":
            say("result", await aio.queue(NAME).send("scheduled", delay=3600))
        case "consume":
            handlers = {"slow": toil_async, "quiet": return_when_cancelled, "plain": handle}
            await aio.queue(NAME).work(handlers.get(VALUE, handle_async))
        case "limited":
            await aio.queue(NAME).work(toil_async, timeout=1)
        case "follow":
            await aio.follow(NAME, take)
        case "watch":
            async for config in aio.watch(NAME):
                show(config)


def main() -> None:
    try:
        if MODEL == "asyncio":
            with suppress(asyncio.CancelledError):
                asyncio.run(perform_async())
        else:
            perform()
    except quorate.Error as error:
        say("error", error.kind)
        print(error, file=sys.stderr)


if MODEL == "thread":
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    thread = threading.Thread(target=main)
    thread.start()
    while thread.is_alive():
        thread.join(0.2)
else:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    main()
