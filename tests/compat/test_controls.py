"""The controls of the checks: each finds a planted break, and lets an addition pass."""

import shutil
import tempfile
import unittest
from pathlib import Path

import outputs
import rust
import rustdoc
import schemas
import sources
import yaml
from compat import ROOT, help_of
from facts import breaks, outputs_among, verdict

SCHEMA = """
required: [a]
properties:
  a: {type: [integer, string], minimum: 1, maximum: 5, default: 2}
  b: {type: array, items: {enum: [x, z]}}
"""
OPENAPI = """
paths:
  /locks:
    post:
      operationId: lock
      parameters: [{in: query, name: wait, required: false, schema: {}}]
      requestBody: {content: {json: {schema: {properties: {ttl: {maximum: 60}}}}}}
      responses: {200: {content: {json: {schema: {$ref: "#/Grant"}}}}}
Grant: {required: [token], properties: {token: {type: integer}}}
"""
RUST = """
mod inner { pub fn open<T: Clone>(name: &str, _: T) -> u32 { 0 } } pub use inner::*;
#[derive(Clone)] pub struct Options { pub ttl: u8 }
pub struct Handle { id: u16 }
impl Handle { pub async fn get(&self) {} }
pub enum Mode { Shared }
pub trait Store { fn read(&self); }
pub trait Deserialize<'de> {}
pub struct Spec { pub layers: i8 }
impl<'de> Deserialize<'de> for Spec {}
"""


class Controls(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)

    def check(self, describe, text, *cases):
        """Each case replaces a part of the text, and names the finding, or None for an addition."""
        before = describe(text)
        for old, new, finding in cases:
            with self.subTest(old=old, new=new):
                self.assertIn(old, text)
                found = "\n".join(breaks(before, describe(text.replace(old, new))))
                if finding:
                    self.assertIn(finding, found)
                else:
                    self.assertEqual(found, "")

    def test_schemas(self):
        self.check(
            lambda text: schemas.of_input("s", yaml.safe_load(text), None),
            SCHEMA,
            ("b:", "c:", "s b: is gone"),
            ("[a]", "[a, b]", "needs field b"),
            ("[integer, string]", "integer", 'lost "string"'),
            ("minimum: 1", "minimum: 2", "now minimum 2"),
            ("maximum: 5", "maximum: 4", "now maximum 4"),
            ("default: 2", "default: 3", "default is now 3"),
            ("array", "array, maxItems: 9", "now maxItems 9"),
            ("array", "array, x-kubernetes-validations: [{rule: r}]", "needs rule r"),
            ("[x, z]", "[x]", 'lost "z"'),
            ("[x, z]", "[w, x, z]", None),
            ("minimum: 1, maximum: 5", "maximum: 6", None),
            ("  b:", "  c: {required: [d]}\n  b:", None),
        )

    def test_the_files_of_this_checkout(self):
        values = "charts/quorate/values.schema.json"
        for name, *case in [
            (values, '"replicaCount":', '"replicaCount": {}, "x":', None),
            (values, '"extraArgs"', '"args"', "value extraArgs: is gone"),
            ("crds/quorate.io_distributedqueues.yaml", "keepDead:", "x:", "spec keepDead: is gone"),
            ("crds/src/names.rs", '"quorate.io/paused"', '"x"', "quorate.io/paused: is gone"),
            ("injection/src/parameters.rs", '"cpu-limit"', '"x"', "quorate.io/cpu-limit: is gone"),
            ("sidecar/src/metrics.rs", '"locks_lost"', '"x"', "sidecar locks_lost: is gone"),
            ("cli/src/commands/history.rs", "changed_by", "x", "key changedBy: is gone"),
        ]:

            def describe(text, file=self.folder / name):
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(text)
                return sources.of_checkout(self.folder)

            self.check(describe, (ROOT / name).read_text(), case)

    def test_the_local_api(self):
        self.check(
            lambda text: schemas.of_openapi(yaml.safe_load(text)),
            OPENAPI,
            ("post", "put", "POST /locks: is gone"),
            ("false", "true", "needs query:wait"),
            ("60", "30", "ttl: now maximum 30"),
            ("[token]", "[]", "lost required token"),
            ("integer", "string", "token: type is now"),
            ("[token]", "[token, slots]", None),
        )

    def test_flags_and_variables(self):
        self.check(
            lambda text: outputs.of_help("c", lambda _: text, []),
            help_of("quorate-sidecar", []),
            ("--hook-timeout", "--limit", "--hook-timeout: is gone"),
            ("QUORATE_API=", "API=", "lost variable QUORATE_API"),
            ("[default: 10s]", "[default: 1s]", "default is now"),
            ("[OPTIONS]", "[OPTIONS] --api <ADDRESS>", "needs --api"),
            ("[env: QUORATE_API=]", "[env: QUORATE_API=] [aliases: --serve]", None),
        )

    def test_commands(self):
        def describe(text):
            return outputs.of_help("c", lambda words: "Usage: c" if words else text, [])

        self.check(
            describe,
            help_of("kubectl-quorate", []),
            ("\n  undo ", "\n  revert ", "c undo: is gone"),
            ("\n  undo ", "\n  revert  [aliases: undo]", None),
        )

    def test_metrics(self):
        self.check(
            outputs.of_metrics,
            'pods{state="a"} 1\n',
            ("pods", "replicas", "pods: is gone"),
            ("state", "phase", "lost label state"),
            ("} 1", ',zone="b"} 2', None),
        )

    def test_what_the_plugin_shows_of_stored_objects(self):
        self.check(
            lambda text: outputs.of_json("o", yaml.safe_load(text), exact=True),
            "{waiters: [{ttl: 5}, {ttl: 6}], message: old}",
            ("ttl: 5", "life: 5", "waiters 0 ttl: is gone"),
            ("ttl: 5", "ttl: 0", "value is now 0"),
            (", {ttl: 6}", "", "waiters 1: is gone"),
            ("old", "new, more: 1", None),
        )

    def test_rust(self):
        def describe(text):
            (self.folder / "lib.rs").write_text(text)
            return rust.Crate(rustdoc.of_file(rust.MIRRORS, self.folder / "lib.rs", [])).facts

        self.check(
            describe,
            RUST,
            ("pub use", "use", "open: is gone"),
            ("&str", "String", "open: fn is now"),
            ("T: Clone", "T: Clone + Send", "needs T: Send"),
            ("async ", "", "get: fn is now"),
            ("#[derive(Clone)]", "", "lost Clone"),
            ("pub enum Mode {", "#[deprecated] pub type Mode = Kind; pub enum Kind {", None),
            ("Mode { Shared", "K {} #[deprecated] pub type Mode = K; enum L {", "Shared: is gone"),
            ("u16", "std::rc::Rc<u16>", "lost Send"),
            ("u8", "u8, pub wait: u8", "public struct is now"),
            ("Shared", "Shared, Sole", "public enum is now"),
            ("read(&self);", "read(&self); fn write(&self);", "needs item write"),
            ("i8", "i64", "field layers is now"),
            ("i8", "i8, hidden: i8", "lost public struct"),
            ("i8", "i8, pub files: i8", None),
            ("u16", "u16, more: u8", None),
            ("read(&self);", "read(&self); fn write(&self) {}", None),
            ("inner", "moved", None),
            ("name", "title", None),
        )
        renamed = "C; #[deprecated] pub type A = C; pub fn f(_: "
        self.check(
            describe,
            "pub struct B; pub struct A; pub fn f(_: A) {}",
            ("A; pub fn f(_: A", renamed + "C", None),
            ("A; pub fn f(_: A", renamed + "B", "f: fn is now"),
            ("A; pub fn f(_: A", renamed + "&C", "f: fn is now"),
        )

    def test_known_gaps_only_shrink(self):
        self.assertEqual(verdict({"a"}, {"a"}, {"a"}), [])
        self.assertEqual(verdict({"a", "b"}, {"a"}, {"a"}), ["b"])
        self.assertIn("must not grow", verdict({"b"}, {"b"}, {"a"})[0])
        self.assertIn("is closed", verdict(set(), {"a"}, {"a"})[0])
        self.assertEqual(verdict({"a b: lost c"}, {"a b: lost c"}, {"a: is gone"}), [])
        self.assertIn("must not grow", verdict({"ab: x"}, {"ab: x"}, {"a: is gone"})[0])

    def test_only_outputs_can_be_corrected(self):
        output = "output `import` spec: is gone"
        self.assertEqual(outputs_among([output, "crd Config spec: is gone"]), {output})
