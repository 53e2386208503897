#!/bin/bash
# Prints the CPU seconds that this whole machine has used. Unlike `time`, a difference of two
# includes containers and daemons.
awk '$1 == "cpu" { printf "%d\n", ($2 + $3 + $4 + $7 + $8) / 100 }' /proc/stat
