"""Writes the types of rustdoc's JSON as text. Paths shrink to their last word, so that moving a
private module changes nothing."""

from facts import Json


def text(node: Json) -> str:
    """Returns a type, a bound or a list of them. Rare forms are written as their JSON says."""
    match node:
        case None | False:
            return ""
        case list():
            return ", ".join(filter(None, map(text, node)))
        case {"path": path, "args": arguments}:
            return f"{path.rpartition('::')[2]}{text(arguments)}"
        case {"angle_bracketed": inner}:
            listed = text(inner["args"] + inner["constraints"])
            return listed and f"<{listed}>"
        case {"borrowed_ref": inner}:
            words = [inner["lifetime"], inner["is_mutable"] and "mut", text(inner["type"])]
            return "&" + " ".join(filter(None, words))
        case {"tuple": inner}:
            return f"({text(inner)})"
        case {"slice": inner} | {"array": inner}:
            return f"[{text(inner)}]"
        case {"impl_trait": inner}:
            return "impl " + " + ".join(map(text, inner))
        case {"dyn_trait": inner}:
            return f"dyn {text(inner)}"
        case {"trait_bound": inner}:
            return ("?" if inner["modifier"] == "maybe" else "") + text(inner["trait"])
        case {"inputs": inputs, "output": output}:
            # The names of parameters are no part of the interface.
            types = [one[1] if isinstance(one, list) else one for one in inputs]
            return f"({text(types)}) -> {text(output) or '()'}"
        case dict():
            return " ".join(filter(None, map(text, node.values())))
    return str(node)


def demands(generics: Json) -> dict[str, Json]:
    """Returns the bounds of generic parameters as facts."""
    bounds = []
    for parameter in generics["params"]:
        kind = parameter["kind"].get("type")
        if kind and not kind["is_synthetic"] and not kind["default"]:
            bounds.append(f"parameter {parameter['name']}")
        if kind and not kind["is_synthetic"]:
            bounds += [f"{parameter['name']}: {text(bound)}" for bound in kind["bounds"]]
    for predicate in generics["where_predicates"]:
        if inner := predicate.get("bound_predicate"):
            bounds += [f"{text(inner['type'])}: {text(bound)}" for bound in inner["bounds"]]
    return {f"needs {bound}": True for bound in bounds}
