#!/bin/bash
# The machine's cache for everything that is built once per machine instead of once per clone. The
# folder is QUORATE_CACHE, or quorate in XDG_CACHE_HOME or ~/.cache, or target/cache if that is not
# writable.
#
#   cache.sh folder                   prints the folder
#   cache.sh key                      prints a key for the standard input
#   cache.sh tool NAME KEY SCRIPT…    prints the folder NAME-KEY, built if necessary: `SCRIPT… build
#                                     FOLDER` fills an empty folder, `SCRIPT… check FOLDER` succeeds
#                                     if its content works
#   cache.sh link PATH LINK           links LINK to PATH, and replaces LINK
#   cache.sh restore-rust [quick]     restores the libraries in target/debug or target/quick, if it
#                                     is missing
#   cache.sh save-rust [quick]        saves the libraries of that folder, unless they are saved
#
# Folders are filled under a temporary name and renamed, so that they are always complete. Each name
# has a lock: shared for reading and copying, exclusive for changes.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
cache=${QUORATE_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/quorate}
{ mkdir -p "$cache" && [ -w "$cache" ]; } 2>/dev/null || cache=$root/target/cache
mkdir -p "$cache"
cache=$(cd "$cache" && pwd)
DAYS=14      # a tool that is not used for so long is removed when another of its name is built
SNAPSHOTS=2  # of Rust libraries

key() {
  sha256sum | cut -c 1-16
}

lock() { # NAME -s|-x
  # The file may belong to another user. Read permission is enough for locking.
  [ -n "${locked:-}" ] || { : >>"$cache/.$1.lock"; } 2>/dev/null || true
  [ -n "${locked:-}" ] || exec 9<"$cache/.$1.lock"
  locked=yes
  flock -n "$2" 9 && return
  echo "Waiting for another run that builds or copies $1" >&2
  flock "$2" 9
}

# While the lock is held, an unfinished folder can only come from a process that was killed.
sweep() { # NAME
  rm -rf "$cache/.$1-"*.unfinished
}

# The folder may belong to another user.
used() { # FOLDER
  touch "$1/.used" 2>/dev/null || true
}

unfinished() { # NAME
  local folder
  folder=$(mktemp -d "$cache/.$1-XXXXXX.unfinished")
  chmod 755 "$folder"
  echo "$folder"
}

discard() { # NAME FOLDER
  [ -e "$2" ] || return 0
  local trash
  trash=$(unfinished "$1")
  mv "$2" "$trash"
  rm -rf "$trash"
}

# Lists the folders of a name, the most recently used first.
folders() { # NAME
  find "$cache" -maxdepth 1 -regextype posix-extended -regex ".*/$1-[0-9a-f]{16}" \
    -exec find {}/.used -printf '%T@ %h\n' \; 2>/dev/null | sort -rn | cut -d ' ' -f 2-
}

# A busy machine may respond slowly, so only a wrong response means that the tool is broken.
usable() { # FOLDER SCRIPT…
  local folder=$1 status=0
  shift
  [ -e "$folder/.used" ] || return 1
  timeout 60 "$@" check "$folder" >/dev/null 2>&1 9>&- || status=$?
  [ $status = 0 ] || [ $status = 124 ]
}

tool() { # NAME KEY SCRIPT…
  local name=$1 folder=$cache/$1-$2 new other
  shift 2
  lock "$name" -s
  if ! usable "$folder" "$@"; then
    lock "$name" -x
    # Another process may have built the tool in the meantime.
    if ! usable "$folder" "$@"; then
      sweep "$name"
      discard "$name" "$folder"
      new=$(unfinished "$name")
      "$@" build "$new" >&2 9>&- || { sweep "$name"; exit 1; }
      touch "$new/.used"
      usable "$new" "$@" || {
        echo "$name was built, but does not run" >&2
        "$@" check "$new" >&2 9>&- || true
        sweep "$name"
        exit 1
      }
      mv -T "$new" "$folder"
    fi
    folders "$name" | while read -r other; do
      [ "$other" = "$folder" ] || [ -z "$(find "$other/.used" -mtime +$((DAYS - 1)))" ] ||
        discard "$name" "$other"
    done
  fi
  used "$folder"
  echo "$folder"
}

link() { # PATH LINK
  [ "$(readlink "$2" 2>/dev/null)" != "$1" ] || return 0
  mkdir -p "$(dirname "$2")"
  # A clone from before the cache has a real folder here.
  [ -L "$2" ] || rm -rf "$2"
  ln -s "$1" "$2.$$"
  mv -T "$2.$$" "$2"
}

# Cargo detects which libraries of a snapshot it can use. The key only determines when to save a new
# one.
rust_key() {
  (
    cd "$root"
    cat Cargo.lock Cargo.toml
    [ ! -e rust-toolchain.toml ] || cat rust-toolchain.toml
    rustc -vV
    echo "${RUSTFLAGS:-} ${CARGO_ENCODED_RUSTFLAGS:-}"
  ) | key
}

restore_rust() {
  local target=$root/target snapshot new
  [ ! -e "$target/$profile" ] || return 0
  lock "$snapshots" -s
  snapshot=$cache/$snapshots-$(rust_key)
  [ -e "$snapshot/.used" ] || snapshot=$(folders "$snapshots" | head -1)
  [ -n "$snapshot" ] || return 0
  mkdir -p "$target"
  new=$(mktemp -d "$target/.$profile-XXXXXX")
  chmod 755 "$new"
  # Without a snapshot, cargo builds everything, as on a machine without a cache. If a cargo that
  # started in the meantime has created the folder, it also builds everything.
  if cp -a --reflink=auto "$snapshot/$profile/." "$new" &&
    mv -T "$new" "$target/$profile" 2>/dev/null; then
    used "$snapshot"
    echo "Libraries of Rust: taken from $snapshot" >&2
  else
    rm -rf "$new"
  fi
}

# Lists the folders of registry packages, by the names in Cargo.lock. The workspace's own packages
# are left out: cargo compares file times, so in a clone whose files are older than the snapshot, it
# would use outdated builds.
third_party() { # FOLDER of a profile
  awk -F '"' '/^name = / { name = $2 } /^source = / { print name }' "$root/Cargo.lock" | sort -u |
    while read -r name; do [ ! -d "$1/build/$name" ] || echo "$1/build/$name"; done
}

# A package has one folder for each way in which it was built.
builds() { # FOLDER of a profile
  third_party "$1" | while read -r package; do printf '%s\n' "$package"/*; done | wc -l
}

# A clone that only ran tests lacks the files for clippy, so a clone with more libraries replaces
# the snapshot.
is_complete() { # SNAPSHOT
  [ -e "$1/.used" ] && [ "$(builds "$root/target/$profile")" -le "$(builds "$1/$profile")" ]
}

save_rust() {
  local target=$root/target/$profile snapshot new folder
  [ -d "$target/build" ] || return 0
  snapshot=$cache/$snapshots-$(rust_key)
  ! is_complete "$snapshot" || return 0
  lock "$snapshots" -x
  ! is_complete "$snapshot" || return 0
  sweep "$snapshots"
  new=$(unfinished "$snapshots")
  mkdir -p "$new/$profile/build"
  # Cargo's own lock prevents builds while files are copied.
  exec 8>>"$target/.cargo-build-lock"
  flock -s 8
  third_party "$target" | xargs -r -d '\n' cp -a --reflink=auto -t "$new/$profile/build" -- ||
    { echo "The libraries of Rust cannot be saved" >&2; sweep "$snapshots"; return 0; }
  exec 8>&-
  touch "$new/.used"
  discard "$snapshots" "$snapshot"
  mv -T "$new" "$snapshot"
  folders "$snapshots" | tail -n +$((SNAPSHOTS + 1)) | while read -r folder; do discard "$snapshots" "$folder"; done
  echo "Libraries of Rust: saved in $snapshot" >&2
}

case ${1:-} in
  folder) echo "$cache" ;;
  key) key ;;
  tool | link) "$@" ;;
  restore-rust | save-rust)
    profile=${2:-debug}
    snapshots=${profile/debug/rust}
    "${1/-/_}"
    ;;
  *)
    sed -n '6,14s/^# *//p' "$0" >&2
    exit 2
    ;;
esac
