#!/bin/bash
# Tests the machine's cache (cache.sh) when it is missing, outdated, incomplete, or used by two
# processes at once. Uses a toy tool, and a toy workspace with a proc macro and a build script.
# Takes half a minute.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
export QUORATE_CACHE=$temporary/cache
# A surrounding cargo or make must not affect the builds here.
unset CARGO_TARGET_DIR MAKEFLAGS CARGO_MAKEFLAGS

passed=0 failed=0
holds() { # WHAT COMMAND…
  if "${@:2}" >"$temporary/output" 2>&1; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "failed: $1" >&2
    sed 's/^/  /' "$temporary/output" >&2
  fi
}
equal() { # ONE OTHER
  [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }
}
absent() { # PATTERN
  ! compgen -G "$1"
}

# --- a tool ---

cat >"$temporary/toy.sh" <<'T'
#!/bin/bash
set -e
case $1 in
  build)
    echo built >>"$0.builds"
    [ ! -e "$0.broken" ] || exit 1
    sleep 0.5
    while [ -e "$0.slow" ]; do sleep 0.05; done
    printf '#!/bin/sh\necho toy\n' >"$2/toy"
    chmod +x "$2/toy"
    ;;
  check) "$2/toy" ;;
esac
T
chmod +x "$temporary/toy.sh"
tool() { # KEY
  "$here/cache.sh" tool toy "$1" "$temporary/toy.sh"
}
builds() {
  local count=0
  [ ! -e "$temporary/toy.sh.builds" ] || count=$(wc -l <"$temporary/toy.sh.builds")
  rm -f "$temporary/toy.sh.builds"
  echo "$count"
}
one=$(printf 1 | "$here/cache.sh" key)
two=$(printf 2 | "$here/cache.sh" key)
three=$(printf 3 | "$here/cache.sh" key)

folder=$(tool "$one")
holds "a missing tool is built" equal "$("$folder/toy") $(builds)" "toy 1"
tool "$one" >/dev/null
holds "a tool is built once" equal "$(builds)" 0

tool "$two" >/dev/null 2>&1 & pids=$!
tool "$two" >/dev/null 2>&1 & pids="$pids $!"
for pid in $pids; do holds "each of two runs at once succeeds" wait "$pid"; done
holds "two runs at once build once" equal "$(builds)" 1

rm "$folder/toy"
holds "a tool without its program is built again" equal "$("$(tool "$one")/toy") $(builds)" "toy 1"
printf '#!/bin/sh\nexit 1\n' >"$folder/toy"
holds "a broken tool is built again" equal "$("$(tool "$one")/toy") $(builds)" "toy 1"

rm -rf "$folder"
touch "$temporary/toy.sh.slow"
setsid "$here/cache.sh" tool toy "$one" "$temporary/toy.sh" >/dev/null 2>&1 & pid=$!
for _ in {1..1200}; do [ ! -e "$temporary/toy.sh.builds" ] || break; sleep 0.05; done
kill -KILL -- "-$pid"
wait $pid 2>/dev/null || true
rm "$temporary/toy.sh.slow"
holds "an interrupted build leaves no tool" absent "$folder"
builds >/dev/null
holds "the next call builds it" equal "$("$(tool "$one")/toy") $(builds)" "toy 1"
holds "unfinished folders are removed" absent "$QUORATE_CACHE/.*.unfinished"

touch "$temporary/toy.sh.broken"
holds "a failed build returns an error" eval '! tool "$three"'
rm "$temporary/toy.sh.broken"
holds "a failed build leaves no tool" absent "$QUORATE_CACHE/*$three*"

touch -d '15 days ago' "$QUORATE_CACHE/toy-$one/.used"
touch -d '13 days ago' "$QUORATE_CACHE/toy-$two/.used"
tool "$three" >/dev/null
holds "tools unused for 14 days are removed" absent "$QUORATE_CACHE/toy-$one"
holds "other tools are kept" test -x "$QUORATE_CACHE/toy-$two/toy"

# --- libraries of Rust ---

# A clone with the versions of the real Cargo.lock, which are downloaded anyway.
clone() { # NAME PRINTED
  mkdir -p "$temporary/$1/hack" "$temporary/$1/toy/src"
  cp "$here/cache.sh" "$temporary/$1/hack"
  cp "$here/../Cargo.lock" "$here/../rust-toolchain.toml" "$temporary/$1"
  printf '[workspace]\nmembers = ["toy"]\nresolver = "3"\n' >"$temporary/$1/Cargo.toml"
  cat >"$temporary/$1/toy/Cargo.toml" <<'T'
[package]
name = "toy"
version = "0.1.0"
edition = "2024"
[dependencies]
libc = "0.2"
serde = { version = "1", features = ["derive"] }
T
  cat >"$temporary/$1/toy/src/main.rs" <<T
#[derive(serde::Serialize)]
struct Toy;
fn main() {
    let (_, _): (Toy, libc::c_int) = (Toy, 0);
    println!("$2");
}
T
}
build() { # CLONE: prints the packages that were compiled, and what the program prints
  cd "$temporary/$1"
  cargo build --quiet 2>/dev/null || true # The index, if it has to be fetched, is no output.
  target/debug/toy
}
compiled() { # CLONE
  (cd "$temporary/$1" && cargo build 2>&1 | awk '$1 == "Compiling" { printf "%s ", $2 }')
}
saved() {
  find "$QUORATE_CACHE" -maxdepth 1 -name 'rust-*' | wc -l
}

clone first first
"$temporary/first/hack/cache.sh" restore-rust
holds "without a snapshot, no target folder is created" absent "$temporary/first/target/debug"
holds "without a snapshot, everything is built" equal "$(build first)" first
for _ in 1 2; do "$temporary/first/hack/cache.sh" save-rust 2>/dev/null & done
wait
holds "two runs at once save one snapshot" equal "$(saved)" 1
snapshot=$(echo "$QUORATE_CACHE"/rust-*)
holds "the workspace's own packages are not saved" equal \
  "$(find "$snapshot" -name '*toy*')" ""

# A clone at another path. Its files are older than the snapshot, but differ from those that were
# built.
clone other other
cp "$temporary/first/Cargo.lock" "$temporary/other"
find "$temporary/other" -exec touch -d '2 days ago' {} +
for _ in 1 2; do "$temporary/other/hack/cache.sh" restore-rust 2>/dev/null & done
wait
holds "two runs at once restore complete libraries" equal "$(compiled other)" "toy "
holds "an older file is compiled nevertheless" equal "$(build other)" other
holds "no unfinished copy is left" absent "$temporary/other/target/.debug-*"

# A snapshot with another key is restored, and cargo rebuilds incomplete libraries.
clone stale stale
cp "$temporary/first/Cargo.lock" "$temporary/stale"
echo '# another key' >>"$temporary/stale/Cargo.toml"
mkdir "$QUORATE_CACHE/.rust-abcdef.unfinished"
rm "$snapshot"/debug/build/libc/*/out/liblibc-*.rlib
"$temporary/stale/hack/cache.sh" restore-rust 2>/dev/null
holds "cargo repairs an outdated and damaged snapshot" equal "$(compiled stale)" "libc toy "
holds "the repaired build is correct" equal "$(build stale)" stale
"$temporary/stale/hack/cache.sh" save-rust 2>/dev/null
holds "another key has its own snapshot" equal "$(saved)" 2
holds "unfinished snapshots are removed" absent "$QUORATE_CACHE/.rust-*.unfinished"
touch -d '1 hour ago' "$snapshot/.used"
echo '# a third key' >>"$temporary/stale/Cargo.toml"
"$temporary/stale/hack/cache.sh" save-rust 2>/dev/null
holds "two snapshots are kept" equal "$(saved)" 2
holds "the least recently used snapshot is removed" absent "$snapshot"

# --- the folder ---

QUORATE_CACHE=/dev/null/no
holds "without a writable folder, the clone has its own" equal \
  "$("$temporary/first/hack/cache.sh" folder)" "$temporary/first/target/cache"

echo "cache-test: $passed checks hold, $failed do not"
[ $failed = 0 ]
