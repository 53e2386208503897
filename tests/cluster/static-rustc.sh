#!/bin/sh
# rustc for static.sh: links Quorate's programs statically and strips them, and leaves everything
# else unchanged.
case " $* " in *" --crate-name quorate_"*" --crate-type bin "* | *" --crate-name kubectl_quorate "*) set -- "$@" -C target-feature=+crt-static -C strip=symbols ;; esac
exec "$@"
