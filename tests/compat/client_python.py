"""The facts of the Python client: all that `__all__` of its public modules reaches."""

import ast
import importlib
import inspect
import json
import re
import subprocess
import sys
from inspect import Parameter
from pathlib import Path
from types import FunctionType

from facts import Facts, Json

PACKAGE = "quorate"
PROTOCOLS = re.compile(r"__(init|call|a?enter|a?exit|a?iter|a?next)__")


def of_folder(folder: Path) -> Facts:
    """Describes the package in this folder. Another process imports it."""
    return dict(json.loads(subprocess.check_output([sys.executable, "-B", __file__, folder])))


def spelled(annotation: object) -> str:
    """Returns a type without the names of modules, since private ones may change."""
    text = annotation if isinstance(annotation, str) else inspect.formatannotation(annotation)
    return re.sub(r"\b(\w+\.)+", "", text)


def of_function(subject: str, function: FunctionType) -> Facts:
    """Describes a function, and each parameter as a subject below it."""
    signature = inspect.signature(function)
    own: dict[str, Json] = {
        "async": inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function),
        "result": spelled(signature.return_annotation),
    }
    facts = {subject: own}
    for position, (name, parameter) in enumerate(signature.parameters.items()):
        if parameter.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
            own[f"takes {parameter.kind.description}"] = True
        elif name != "self":
            offer: dict[str, Json] = {"only types": spelled(parameter.annotation).split(" | ")}
            if parameter.kind != Parameter.POSITIONAL_ONLY:
                offer["keyword"] = True
            if parameter.kind != Parameter.KEYWORD_ONLY:
                offer["position"] = position
            if parameter.default is Parameter.empty:
                own[f"needs {name}"] = True
            else:
                offer["default"] = repr(parameter.default)
            facts[f"{subject} {name}"] = offer
    return facts


def attributes(class_: type) -> set[str]:
    """Returns the fields that a class declares, or that its methods assign."""
    return set(inspect.get_annotations(class_)) | {
        node.attr
        for node in ast.walk(ast.parse(inspect.getsource(class_)))
        if isinstance(node, ast.Attribute)
        and isinstance(node.ctx, ast.Store)
        and ast.unparse(node.value) == "self"
    }


def is_own(class_: object) -> bool:
    """Whether the package defines this class."""
    return inspect.isclass(class_) and class_.__module__.partition(".")[0] == PACKAGE


def is_public(name: str, member: object, exported: list[object]) -> bool:
    """Whether users can call it. They cannot call a constructor that takes a private type."""
    if name == "__init__":
        types = inspect.get_annotations(member).values() if callable(member) else []
        return not any(is_own(one) and one not in exported for one in types)
    return not name.startswith("_") or bool(PROTOCOLS.fullmatch(name))


def of_class(subject: str, class_: type, exported: list[object]) -> Facts:
    """Describes a class with its bases, and with all that it inherits within the package."""
    bases = [one for one in class_.__mro__[1:-1] if one in exported or not is_own(one)]
    facts: Facts = {subject: {f"base {base.__name__}": True for base in bases}}
    members: dict[str, object] = {}
    for owner in filter(is_own, reversed(class_.__mro__)):
        members |= dict.fromkeys(attributes(owner)) | dict(vars(owner))
    for name, member in members.items():
        if is_public(name, member, exported):
            facts |= of_value(f"{subject} {name}", getattr(member, "__func__", member))
    return facts


def of_value(subject: str, value: object) -> Facts:
    """Describes a function, or a field, property or constant."""
    if inspect.isfunction(value):
        return of_function(subject, value)
    return {subject: {"attribute": True}}


def of_package(folder: Path) -> Facts:
    """Imports the package from this folder, and describes it."""
    sys.path.insert(0, str(folder))
    names = [PACKAGE, *(f"{PACKAGE}.{file.stem}" for file in folder.glob(f"{PACKAGE}/[!_]*.py"))]
    exports = {
        f"python {module.__name__} {name}": getattr(module, name)
        for module in map(importlib.import_module, names)
        for name in module.__all__
    }
    facts: Facts = {f"python {name}": {} for name in names}
    for subject, value in exports.items():
        if inspect.isclass(value):
            facts |= of_class(subject, value, list(exports.values()))
        else:
            facts |= of_value(subject, value)
    return facts


if __name__ == "__main__":
    print(json.dumps(of_package(Path(sys.argv[1]))))
