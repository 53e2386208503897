#!/bin/bash
# Ends the processes that `make demo KEEP=1` left running, and removes their files.
set -euo pipefail
target=$(cd "$(dirname "$0")/.." && pwd)/target
[ -f "$target/demo.pids" ] || { echo "no demo was left running"; exit; }
while read -r pid program; do
  # Another process may have the same id by now. The path of a program that was rebuilt ends with
  # "(deleted)".
  case "$(readlink "/proc/$pid/exe" 2>/dev/null)" in "$program" | "$program (deleted)") kill -KILL "$pid" ;; esac
done <"$target/demo.pids"
rm -rf "$target"/clusters/kept-* "$target/demo.pids"
echo "ended and removed"
