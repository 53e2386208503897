"""The facts of a crate's public API, from rustdoc's JSON."""

from facts import ALIAS, Facts, Json
from signatures import demands, text

# Stable Rust cannot name these traits.
UNSTABLE = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# The serialized types of this crate mirror Kubernetes objects, and may gain fields and variants.
MIRRORS = "quorate_crds"


class Crate:
    """A walk from the root of a crate along its public paths."""

    def __init__(self, document: Json) -> None:
        self.index = {int(key): item for key, item in document["index"].items()}
        root = self.index[document["root"]]
        self.name = root["name"]
        self.facts: Facts = {}
        self.add(f"rust {self.name}", root)

    def items(self, ids: list[int | None]) -> list[Json]:
        """Returns the public ones of these items."""
        return [self.index[key] for key in ids if key is not None and key in self.index]

    def renamed(self, item: Json) -> Json:
        """Returns the type of this crate that a deprecated alias stands for."""
        match item:
            case {"deprecation": dict(), "inner": {"type_alias": {"type": {"resolved_path": to}}}}:
                return self.index.get(to["id"])
        return None

    def add(self, subject: str, item: Json) -> None:
        """Records an item and all below it."""
        if successor := self.renamed(item):
            self.facts[subject], item = {ALIAS: successor["name"]}, successor
        ((kind, inner),) = item["inner"].items()
        own = self.facts.setdefault(subject, {})
        if "generics" in inner:
            own |= demands(inner["generics"])
        if "non_exhaustive" in item["attrs"]:
            own["needs a wildcard"] = True
        match kind:
            case "module":
                self.add_members(subject, inner["items"])
            case "struct" | "enum":
                self.add_impls(subject, inner["impls"])
                is_mirror = self.name == MIRRORS and "Deserialize<'de>" in own
                self.add_shape(subject, item, may_grow=is_mirror)
            case "trait":
                self.add_trait(subject, inner)
            case "function":
                own["fn"] = "async " * inner["header"]["is_async"] + text(inner["sig"])
                if inner["header"]["is_const"]:
                    own["const"] = True
            case "type_alias" | "constant" | "static" | "assoc_const":
                own["type"] = text(inner["type"])
            case "assoc_type":
                own["bounds"] = text(inner["bounds"])

    def add_members(self, subject: str, ids: list[int | None]) -> None:
        """Records the items of a module, a trait or an impl block, and follows re-exports."""
        for item in self.items(ids):
            use = item["inner"].get("use")
            if not use:
                self.add(f"{subject} {item['name']}", item)
            elif use["id"] not in self.index:
                self.facts[f"{subject} {use['name']}"] = {}
            else:
                at = subject if use["is_glob"] else f"{subject} {use['name']}"
                self.add(at, self.index[use["id"]])

    def add_impls(self, subject: str, ids: list[int | None]) -> None:
        """Records a type's methods and traits, including Send and Sync."""
        for block in (item["inner"]["impl"] for item in self.items(ids)):
            trait = text(block["trait"])
            if not trait:
                self.add_members(subject, block["items"])
                for method in self.items(block["items"]):
                    self.facts[f"{subject} {method['name']}"] |= demands(block["generics"])
            elif not (block["blanket_impl"] or block["is_negative"] or trait in UNSTABLE):
                members = (item["inner"].get("assoc_type") for item in self.items(block["items"]))
                self.facts[subject][trait] = text([one["type"] for one in members if one]) or True

    def add_shape(self, subject: str, item: Json, *, may_grow: bool) -> None:
        """Records fields or variants. Literals and patterns that name all must keep compiling."""
        (inner,) = item["inner"].values()
        match inner:
            case {"variants": ids, "has_stripped_variants": hides}:
                form = "enum"
            case {"kind": {"tuple": ids}}:
                form, hides = "tuple", None in ids
            case {"kind": {"plain": body} | {"struct": body}}:
                form, ids, hides = "struct", body["fields"], body["has_stripped_fields"]
            case _:
                form, ids, hides = "unit", [], False
        own, parts = self.facts.setdefault(subject, {}), self.items(ids)
        if not hides and "non_exhaustive" not in item["attrs"]:
            own[f"public {form}"] = may_grow or sorted(part["name"] for part in parts)
        for part in parts:
            if form == "enum":
                self.add_shape(f"{subject} {part['name']}", part, may_grow=may_grow)
            else:
                own[f"field {part['name']}"] = text(part["inner"]["struct_field"])

    def add_trait(self, subject: str, trait: Json) -> None:
        """Records a trait, and what its implementations must define."""
        own = self.facts[subject]
        own["supertraits"] = text(trait["bounds"])
        if trait["is_dyn_compatible"]:
            own["dyn"] = True
        self.add_members(subject, trait["items"])
        defaults = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}
        for item in self.items(trait["items"]):
            ((kind, inner),) = item["inner"].items()
            if not inner[defaults[kind]]:
                own[f"needs item {item['name']}"] = True
