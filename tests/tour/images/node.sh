#!/bin/bash
# Prints a folder with Node.js and a service that watches its file.
exec "$(dirname "$0")/../../interop/watchers/chokidar/build.sh"
