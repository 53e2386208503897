#!/bin/sh
# The application's reload: `reload.sh FILE`. Only now does it notice that a disk is missing.
! grep -qx 'disk: missing' "$1"
