"""The controls of the checks: each finds a planted break, and lets an addition pass."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch
from zipfile import ZipFile

import client_go
import client_java
import client_python
import client_rust
import helm_values
import histories
import intended
import names
import outputs
import schemas
import sources
import yaml
from compat import ROOT, accept_breaks, help_of, in_the_middle
from facts import Facts, Json, breaks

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
pub struct Lock<R>(R);
impl<R> Lock<R> { pub fn scope(&self, _: u8) {} pub fn internal() {} }
pub fn open() -> Lock<()> { Lock(()) }
pub struct Session { pub signs: bool }
pub enum Error { Busy }
"""
BREAKS = """
breaks:
- step: old flags
  findings: ["command * --nudge: is gone", "* spec files []: lost x"]
harmless: ["crd A: now needs rule r"]
"""
CHANGELOG = """# Changelog

## Unreleased

### Upgrade steps

- Rename the old
  flags: `--nudge` is `--refresh`.
- Read `--other` too.

### Changes

## 0.1.0

### Upgrade steps

- Another step.
"""
JAVA = """
public class Api {
  public interface Work<T> { void run(T given) throws java.io.IOException; default void end() {} }
  public static class Lock implements AutoCloseable {
    public static final int LIMIT = 1;
    public long token;
    public Lock(String name) {}
    public <R> java.util.List<R> slots(R first, int... more) { return null; }
    protected void renew() {}
    public void close() {}
    public String toString() { return ""; }
    void hidden() {}
  }
  public abstract static class Store { protected abstract void read(); }
  public abstract static sealed class Held { public abstract void check(); }
  static final class Own extends Held { public void check() {} }
  public static class Busy extends RuntimeException { Busy() {} }
  public enum Mode { SHARED, SOLE }
  public record Sent(String id, String key) {}
}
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

    def check_copy(self, describe, folder, name, *cases):
        """Plants the cases in one file of a copy of this checkout's folder."""
        copy = self.folder / folder
        shutil.copytree(ROOT / folder, copy, dirs_exist_ok=True)

        def with_text(text):
            (copy / name).write_text(text)
            return describe(copy)

        self.check(with_text, (copy / name).read_text(), *cases)
        shutil.rmtree(copy)

    def test_conditions(self):
        for folder, name, *case in [
            ("libs/judge/src", "reason.rs", '"Pinned"', '"Held"', "Config reason Pinned: is gone"),
            ("libs/judge/src", "reason.rs", '"Pinned",', '"Pinned", Self::New => "New",', None),
            # ClusterQuorums have this reason too.
            ("libs/judge/src", "reason.rs", '"QuorumLost"', '"Lost"', "Config reason QuorumLost"),
            ("operator/src", "clusters/health.rs", '"AllReady"', '"Ok"', "reason AllReady: is"),
            ("operator/src", "clusters/health.rs", '"Degraded"', '"Bad"', "condition Degraded"),
            ("libs/judge/src", "status/mod.rs", '"Stalled"', '"Stuck"', "condition Stalled: is"),
            ("libs/judge/src", "status/health.rs", '"PodsHealthy"', '"Ok"', "PodsHealthy: is gone"),
            ("libs/resolve/src", "problem.rs", '"TooLarge"', '"Big"', "reason TooLarge: is gone"),
        ]:
            self.check_copy(lambda _: names.conditions(self.folder), folder, name, case)

    def test_the_variables_that_programs_get(self):
        for folder, name, *case in [
            ("sidecar/src", "hooks/program.rs", "QUORATE_CONFIG", "X", "hook QUORATE_CONFIG: is"),
            ("sidecar/src", "hooks/program.rs", '("QUORATE_STAGED"', '("X"', "STAGED: is gone"),
            ("sidecar/src", "hooks/program.rs", ".stdin(", '.env("QUORATE_X", 1).stdin(', None),
            ("sidecar/src", "lock_run/mod.rs", "QUORATE_TOKEN", "X", "sidecar lock run QUORATE_T"),
            ("cli/src", "commands/lock/run.rs", "QUORATE_SLOTS", "X", "cli lock run QUORATE_SLOTS"),
        ]:
            self.check_copy(lambda _: names.variables(self.folder), folder, name, case)

    def test_roles(self):
        another = "-locks\n---\napiVersion: v1\nkind: ClusterRole\nmetadata:\n  name: more\n"
        self.check_copy(
            names.roles,
            "charts/quorate",
            "templates/users-coordination.yaml",
            ("-locks\n", "-leases\n", "role ClusterRole quorate-locks: is gone"),
            ("kind: ClusterRole", "kind: Role", "role ClusterRole quorate-queues: is gone"),
            ("-locks\n", another, None),
        )

    def test_the_python_client(self):
        def check(name, *cases):
            self.check_copy(client_python.of_folder, "sdk/python", f"quorate/{name}.py", *cases)

        check("__init__", ('    "Busy",\n', "", "python quorate Busy: is gone"))
        check("_errors", ("Lost(Error)", "Lost(Exception)", "Lost: lost base Error"))
        check("_grant", ("self.token =", "self.fence =", "Message token: is gone"))
        check("_lock", ("DEFAULT_TTL = ", "DEFAULT_TTL = 1 + ", "lock ttl: default is now"))
        check("aio", ("def watch(", "def follow(", "quorate.aio Client watch: is gone"))
        check(
            "_counter",
            ("def get(", "def read(", "Counter get: is gone"),
            ("def get(", "async def get(", "Counter get: async is now true"),
            ("by: int = 1", "step: int = 1", "add by: is gone"),
            ("by: int = 1", "by: int", "add: now needs by"),
            ("by: int = 1, *", "*, by: int = 1", "add by: lost position"),
            ("key: str | None", "key: str", 'add key: lost "None"'),
            ("-> bool", "-> int", "compare_and_set: result is now"),
            ("by: int = 1, *", "by: int | str = 1, *, wait: float = 0", None),
            ("stop: Event | None = None", "stop: Event", None),
        )

    def test_the_go_client(self):
        def check(name, *cases):
            self.check_copy(client_go.of_folder, "sdk/go", name, *cases)

        check("go.mod", ("sdk/go", "sdk/go/v2", "go: module is now"))
        check("errors.go", ("ErrBusy", "ErrHeld", "go ErrBusy: is gone"))
        check(
            "counter.go",
            (") Get(", ") Read(", "go Counter Get: is gone"),
            ("by int64", "by int", "go Counter Add: func is now"),
            ("(c Counter) Get", "(c *Counter) Get", "go Counter Get: now needs a pointer"),
            ("expected, value int64", "old int64,\n\tnext int64,\n", None),
        )
        check(
            "lock.go",
            ("Token uint64", "Token int64", "go Lock Token: type is now"),
            ("lock Lock) error", "lock Lock)", "go Work: type is now"),
            ("*claim", "*options", None),
            ("Token uint64", "Token, Epoch uint64", None),
        )

    def describe_java(self, texts: list[str]) -> dict[str, Facts]:
        """Gives each text a package, so that one run of the compiler is enough for all."""
        files = [self.folder / f"v{index}/Api.java" for index in range(len(texts))]
        for file, text in zip(files, texts, strict=True):
            file.parent.mkdir()
            file.write_text(f"package {file.parent.name}; {text}")
        subprocess.check_call(["javac", *(f"-J{one}" for one in client_java.QUICK), *files])
        classes = [str(file.relative_to(self.folder)) for file in self.folder.glob("*/*.class")]
        found = client_java.of_classes(str(self.folder), classes)

        def of_package(prefix: str) -> Facts:
            own = {name: one for name, one in found.items() if name.startswith(f"java {prefix}")}
            return dict(json.loads(json.dumps(own).replace(prefix, "")))

        return {text: of_package(f"v{index}.") for index, text in enumerate(texts)}

    def test_the_java_client(self) -> None:
        renew, run = "protected void renew() {}", "void run(T given)"
        busy = "class Busy extends RuntimeException { Busy() {} }"
        lock = "public static class Lock implements AutoCloseable {"
        close = "public void close() {}"
        body = JAVA[JAVA.index(lock) : JAVA.index(close) + len(close)]
        heir = body.replace(close, "").replace("Lock implements", "Lock extends Base implements")
        # Users cannot extend a sealed class, so it may demand more of its heirs.
        held = JAVA[JAVA.index("check();") : JAVA.index("public void check() {}")]
        more_held = held.replace(";", "; public abstract void more();") + "public void more() {} "
        cases = [
            ("public enum", "enum", "java Api$Mode: is gone"),
            ("public enum", "protected enum", "Api$Mode: lost public"),
            ("public class", "class", "java Api$Lock: is gone"),
            ("SHARED, SOLE", "SHARED", "Api$Mode SOLE: is gone"),
            ("Sent(String id, String key)", "Sent(String key, String id)", "components is now"),
            ("interface Work<T>", "interface Work<T extends Number>", "type parameters is now"),
            (busy, "interface Busy {}", 'Api$Busy: kind is now "interface"'),
            (" implements AutoCloseable", "", "lost supertype java.lang.AutoCloseable"),
            ("RuntimeException", "Exception", "lost supertype java.lang.RuntimeException"),
            ("class Lock", "final class Lock", "Api$Lock: lost extendable"),
            ("class Lock", "abstract class Lock", "new(java.lang.String): lost public"),
            ("static class Lock", "class Lock", "new(java.lang.String): is gone"),
            (
                "public interface Work<T>",
                "non-sealed interface Mine extends Work<Long> {} public sealed interface Work<T>",
                "Api$Work: lost extendable",
            ),
            ("Lock(String name)", "Lock(Object name)", "new(java.lang.String): is gone"),
            (renew, "void renew() {}", "renew(): is gone"),
            (renew, "protected final void renew() {}", "renew(): lost overridable"),
            (renew, "protected static void renew() {}", 'renew(): of is now "class"'),
            (renew, "protected void renew() throws Exception {}", "renew(): throws is now"),
            (" throws java.io.IOException", "", 'run(java.lang.Object): throws is now ""'),
            ("public <R>", "protected <R>", "slots(java.lang.Object,int[]): lost public"),
            ("List<R>", "List<String>", "result is now"),
            ("R first", "Object first", "takes is now"),
            ("int...", "int[]", "lost varargs"),
            ("long token", "int token", "Api$Lock token: type is now"),
            ("long token", "final long token = 0", "token: lost assignable"),
            ("static final int", "final int", 'LIMIT: of is now "instance"'),
            (run, f"void stop(); {run}", "Api$Work: now needs method stop()"),
            ("default void end() {}", "void end();", "now needs method end()"),
            ("Work<T> {", "Work<T> extends AutoCloseable {", "now needs method close()"),
            ("read();", "read(); protected abstract void write();", "now needs method write()"),
            (run, f"default void stop() {{}} {run}", None),
            (renew, f"{renew} public void renew(int times) {{}} public int more;", None),
            (renew, "public void renew() throws IllegalStateException {}", None),
            ("<R> java.util.List<R> slots(R first", "<S> java.util.List<S> slots(S one", None),
            (held, more_held, None),
            ('public String toString() { return ""; }', "", None),
            ("void hidden() {}", "", None),
            ("class Busy", "final class Busy", None),
            ("SHARED, SOLE", "SHARED, SOLE, PERMITS", None),
            ("AutoCloseable {", "AutoCloseable, Cloneable {", None),
            ("public enum", "public interface More { void run(); } public enum", None),
            (body, f"static class Base {{ {close} }} {heir}", None),
        ]
        described = self.describe_java([JAVA, *(JAVA.replace(old, new) for old, new, _ in cases)])
        self.check(described.__getitem__, JAVA, *cases)

    def test_the_jar(self) -> None:
        def describe(text: str) -> Facts:
            artifact, module, version = text.split()
            with ZipFile(self.folder / "client.jar", "w") as jar:
                jar.writestr(f"META-INF/maven/{artifact}/pom.xml", "")
                jar.writestr("META-INF/MANIFEST.MF", f"Automatic-Module-Name: {module}")
                jar.writestr("Api.class", int(version).to_bytes(8, "big"))
                return client_java.of_packaging(jar)

        self.check(
            describe,
            "group/client io.client 61",
            ("group/", "other/", 'artifact is now "other:client"'),
            ("io.", "org.", "module is now"),
            ("61", "65", "now min Java 21"),
            ("61", "55", None),
        )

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
            ("libs/injection/src/parameters.rs", '"cpu-limit"', '"x"', "io/cpu-limit: is gone"),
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

    def test_what_the_manual_shows_of_rust(self):
        def describe(text):
            library = self.folder / "liblib.rlib"
            build = ["rustc", "--crate-type=lib", f"--crate-name={client_rust.CRATE}", "-o"]
            subprocess.run([*build, library, "-"], input=text, text=True, check=True)
            options = [f"--extern={client_rust.CRATE}={library}"]
            example = f"fn main() {{ {client_rust.CRATE}::open().scope(1) }}"
            page = "`Lock::scope`, `Session::signs`, `Error::Busy`, and Java's `Job::run`"
            examples = client_rust.of_examples({"example.rs": example}, options)
            return examples | client_rust.of_names(page, options)

        self.check(
            describe,
            RUST,
            ("fn scope", "fn run", "rust Lock::scope: is gone"),
            ("signs", "sign", "rust Session::signs: is gone"),
            ("Busy", "Held", "rust Error::Busy: is gone"),
            ("u8", "&str", "rust example.rs: errors is now"),
            ("internal", "renamed", None),
        )

    def test_a_break_needs_its_entry_and_its_upgrade_step(self):
        flag = "command op --nudge: is gone"
        found = {flag, "a output `x` spec files []: lost x", "crd A: now needs rule r"}

        def problems(found=found, listed=BREAKS, changelog=CHANGELOG):
            return "\n".join(intended.problems(found, listed, changelog))

        self.assertEqual(problems(), "")
        self.assertEqual(problems(found | {"key a: is gone"}), "key a: is gone")
        self.assertIn("does not find: command", problems(found - {flag}))
        self.assertIn(flag, problems(listed=intended.emptied(BREAKS)))
        for old, new, problem in [
            ("Rename the old", "Rename the", "no upgrade step"),
            ("`--nudge`", "`--nudges`", "does not name `--nudge`"),
            ("### Upgrade steps\n\n- Rename", "### Changes\n\n- Rename", "no upgrade step"),
            ("## Unreleased", "## Unreleased\n\n## 0.2.0", "no upgrade step"),
        ]:
            self.assertIn(problem, problems(changelog=CHANGELOG.replace(old, new)))
        # The step beside it names this flag.
        other = found | {"command op --other: is gone"}
        self.assertIn("`--other`", problems(other, BREAKS.replace("* --nudge", "*")))
        # Only a new demand can be harmless.
        self.assertIn(flag, problems({flag}, f'{{breaks: [], harmless: ["{flag}"]}}'))

    def test_no_upgrade_step_excuses_the_loss_of_what_users_have_stored(self):
        listed = "{breaks: [{step: old flags, findings: ['*']}], harmless: []}"
        for subject, is_stored in [
            ("value operator replicas", True),
            ("annotation quorate.io/hook-seconds", True),
            ("annotation quorate.io/inject", True),
            ("annotation quorate.io/injection", False),
            ("crd Config/v1 spec rollout deadline", True),
            ("crd ClusterSet/v1", True),
            ("command op --nudge", False),
        ]:
            problems = intended.problems({f"{subject}: is gone"}, listed, CHANGELOG)
            self.assertEqual(any("stored data" in one for one in problems), is_stored, subject)

    def test_a_new_release_accepts_the_intended_outputs(self):
        shown, listed = self.folder / "a/shown.json", self.folder / "breaks.yaml"
        shown.parent.mkdir()
        shown.write_text(json.dumps({"gone": {}, "changed": {"value": 1}}))
        listed.write_text(f"# A comment.{BREAKS}")
        with patch.multiple("compat", RELEASES=self.folder, BREAKS=listed):
            accept_breaks({"a": {"changed": {"value": 2}, "new": {}}})
        self.assertEqual(json.loads(shown.read_text()), {"changed": {"value": 2}})
        self.assertEqual(listed.read_text(), "# A comment.\nbreaks: []\nharmless: []\n")

    def test_a_helm_value_that_is_accepted_and_ignored(self):
        chart = shutil.copytree(helm_values.CHART, self.folder / "chart")
        values = {"operator": {"replicas": 3, "priorityClassName": "high"}}
        self.assertEqual(helm_values.ignored(chart, values), [])
        aliases = chart / "templates/_compat.tpl"
        aliases.write_text(aliases.read_text().replace("operator.replicas:", "operator.other:"))
        self.assertEqual(helm_values.ignored(chart, values), ["operator.replicas"])

    def test_the_oldest_of_each_kind_and_the_latest_release_are_replayed(self) -> None:
        names = "a/workloads a/versions b/workloads b/verdicts c/verdicts d/workloads d/verdicts"
        middle = in_the_middle([*map(Path, names.split())], latest="d")
        self.assertEqual(middle, [Path("b/workloads"), Path("c/verdicts")])

    def test_histories_keep_their_changes(self) -> None:
        def configs(*changes: Json) -> list[Json]:
            return [{"metadata": {"name": "web"}, "status": {"account": {"history": changes}}}]

        def is_lost(old: Json, *now: Json) -> bool:
            return bool(histories.lost(configs(old), configs(*now)))

        trying: Json = {"time": "noon", "by": "helm", "outcome": "Trying"}
        halted = trying | {"outcome": "Halted", "cause": "crashes"}
        passed = halted | {"outcome": "Passed"}
        self.assertFalse(is_lost(trying, halted))
        self.assertFalse(is_lost(halted, trying | {"time": "night"}, halted))
        self.assertFalse(is_lost(halted, passed | {"earlierOutcomes": ["Halted"]}))
        self.assertTrue(is_lost(halted))
        self.assertTrue(is_lost(halted, passed))
        self.assertTrue(is_lost(halted, halted, halted))
        self.assertTrue(is_lost(halted, halted | {"by": "kubectl"}))
        self.assertTrue(is_lost(halted, trying | {"outcome": "Halted"}))
        self.assertTrue(histories.lost(configs(halted), []))
