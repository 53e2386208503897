"""The facts of JSON schemas: CRDs, the chart's values, and the OpenAPI document."""

import re

from facts import Facts, Json

# Whether another pattern or condition accepts more cannot be decided, so every change counts.
OPAQUE = ("pattern", "format", "not", "if", "then", "else", "uniqueItems", "multipleOf")
OPAQUE_BOUNDS = ("exclusiveMinimum", "exclusiveMaximum")
# `nullable` is no offer, since the API server reads a null in any other field as absent.
OFFERS = ("default", "x-kubernetes-preserve-unknown-fields")


def resolved(schema: Json, root: Json) -> Json:
    """Follows references. The schemas `true` and `false` become objects."""
    if isinstance(schema, bool):
        return {} if schema else {"not": {}}
    if "$ref" not in schema:
        return schema
    target = root
    for key in schema["$ref"].split("/")[1:]:
        target = target[key]
    return resolved(target, root) | {key: schema[key] for key in schema if key != "$ref"}


def children(schema: Json) -> dict[str, Json]:
    """Returns the schemas of fields, items and alternatives."""
    found = dict(schema.get("properties", {}))
    for pattern, child in schema.get("patternProperties", {}).items():
        found[re.sub(r"^\^([\w-]+)\$$", r"\1", pattern)] = child
    for word, key in [("[]", "items"), ("*", "additionalProperties")]:
        if isinstance(schema.get(key), dict):
            found[word] = schema[key]
    for key in ("anyOf", "oneOf", "allOf"):
        for index, child in enumerate(schema.get(key, [])):
            found[f"{key}:{child.get('const', index)}"] = child
    return found


def of_input(subject: str, schema: Json, root: Json) -> Facts:
    """Describes what users write, of which no less may be accepted."""
    schema = resolved(schema, root)
    own = {key: schema[key] for key in schema if key in OFFERS or key.startswith(("max", "min"))}
    own |= {f"needs {key}": schema[key] for key in OPAQUE + OPAQUE_BOUNDS if key in schema}
    own |= {f"needs {key}": True for key in ("anyOf", "oneOf", "allOf") if key in schema}
    own |= {f"needs field {name}": True for name in schema.get("required", [])}
    for rule in schema.get("x-kubernetes-validations", []):
        own["needs rule " + " ".join(rule["rule"].split())] = True
    if schema.get("additionalProperties") is False:
        own["needs known fields"] = True
    if schema.get("x-kubernetes-list-type") in ("map", "set"):
        own["needs unique"] = schema.get("x-kubernetes-list-map-keys", True)
    if types := schema.get("type"):
        own["only types"] = types if isinstance(types, list) else [types]
    if "enum" in schema or "const" in schema:
        own["only values"] = schema.get("enum") or [schema["const"]]
    facts = {subject: own}
    for name, child in children(schema).items():
        facts |= of_input(f"{subject} {name}", child, root)
    return facts


def of_output(subject: str, schema: Json, root: Json) -> Facts:
    """Describes what users read, of which no less may be promised."""
    schema = resolved(schema, root)
    own = {key: schema[key] for key in ("type", "const") if key in schema}
    own |= {f"value {value}": True for value in schema.get("enum", [])}
    facts = {subject: own | {f"required {name}": True for name in schema.get("required", [])}}
    for name, child in children(schema).items():
        facts |= of_output(f"{subject} {name}", child, root)
    return facts


def of_crd(crd: Json) -> Facts:
    """Describes the served versions of a CustomResourceDefinition."""
    facts: Facts = {}
    names = crd["spec"]["names"]
    for version in crd["spec"]["versions"]:
        if not version["served"]:
            continue
        subject = f"crd {names['kind']}/{version['name']}"
        facts |= of_input(subject, version["schema"]["openAPIV3Schema"], None)
        offers = [
            *(f"name {name}" for name in [names["plural"], *names.get("shortNames", [])]),
            *(f"subresource {name}" for name in version.get("subresources", {})),
            *(f"selector {field['jsonPath']}" for field in version.get("selectableFields", [])),
        ]
        facts[subject] |= dict.fromkeys(offers, True) | {"scope": crd["spec"]["scope"]}
    return facts


def of_openapi(document: Json) -> Facts:
    """Describes the operations of the local API."""
    facts: Facts = {}
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            facts |= of_operation(f"api {method.upper()} {path}", operation, document)
    return facts


def of_operation(subject: str, operation: Json, root: Json) -> Facts:
    """Describes the parameters, the body and the responses of one operation."""
    facts = {subject: {"id": operation["operationId"]}}
    for parameter in (resolved(one, root) for one in operation.get("parameters", [])):
        name = f"{parameter['in']}:{parameter['name']}"
        facts |= of_input(f"{subject} {name}", parameter["schema"], root)
        if parameter.get("required"):
            facts[subject][f"needs {name}"] = True
    body = operation.get("requestBody", {})
    if body.get("required"):
        facts[subject]["needs a body"] = True
    for media, content in body.get("content", {}).items():
        facts |= of_input(f"{subject} {media}", content["schema"], root)
    for code, reference in operation["responses"].items():
        response = resolved(reference, root)
        headers = response.get("headers", {})
        facts[f"{subject} {code}"] = {f"header {name}": True for name in headers}
        for media, content in response.get("content", {}).items():
            # All errors have one schema.
            at = "api problem" if "problem" in media else f"{subject} {code} {media}"
            facts |= of_output(at, content.get("schema", {}), root)
    return facts
