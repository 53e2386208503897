"""Keeps schemathesis from waiting, and leads it to objects that exist.

A valid value is only ever replaced by another valid one.
"""

import re
import zlib

import schemathesis

EXISTING = {"counters": "orders", "queues": "mails", "configs": "web"}
NUMBER = r"-?[0-9]+(\.[0-9]+)?(e-?[0-9]+)?"


@schemathesis.hook
def before_call(context, case, kwargs):
    wait = case.body.get("wait") if isinstance(case.body, dict) else None
    if type(wait) in (int, float) and 0 < wait <= 300:
        case.body["wait"] = 0
    # A short `ttl` or `maxAge` would be over before a busy API server responds.
    for values, name, least in ((case.body, "ttl", 1), (case.query, "maxAge", 0)):
        seconds = values.get(name) if isinstance(values, dict) else None
        if name == "maxAge" and isinstance(seconds, str) and re.fullmatch(NUMBER, seconds):
            seconds = float(seconds)
        if type(seconds) in (int, float) and least <= seconds < 60:
            values[name] = 60
    parameters = case.path_parameters or {}
    # After a change, schemathesis would validate a parameter in its percent-encoded form.
    if "%" in str(parameters.get("receipt")):
        return
    name, existing = parameters.get("name"), EXISTING.get(case.path.split("/")[2])
    is_plain = isinstance(name, str) and re.fullmatch("[a-z0-9]{1,63}", name)
    # A quarter of these requests stay with an object that does not exist.
    if existing and is_plain and zlib.crc32(ascii((name, case.query)).encode()) % 4:
        parameters["name"] = existing
        if parameters.get("path"):
            parameters["path"] = "app.yaml"
