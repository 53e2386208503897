#!/bin/bash
# Uses a sidecar by nothing but its OpenAPI document. The sidecar needs the config `web`, the
# counter `orders` and the queue `mails`. Writes to the current folder.
#
#   run.sh fuzz URL      schemathesis, with SEED, and EXAMPLES random requests for each operation
#   run.sh client URL    generates a client, and runs client.py with it
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tools=$("$here/build.sh")
export PYTHONPATH=$tools:$here:$PWD PYTHONDONTWRITEBYTECODE=1 no_proxy='*'
url=$2

fuzz() { # DOCUMENT OPTION…
  SCHEMATHESIS_HOOKS=hooks python3 -S "$tools/bin/schemathesis" \
    --config-file "$here/schemathesis.toml" run --url "$url" --seed "${SEED:-1}" \
    --max-examples "${EXAMPLES:-10}" "$@"
}

case $1 in
  fuzz)
    fuzz "$url/openapi.json"
    # Negative control: a document that allows upper-case names must fail.
    python3 -c 'import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())' \
      "$url/openapi.json" | sed 's/a-z0-9/A-Z/g' >wrong.json
    fuzz wrong.json --include-operation-id getCounter --phases coverage \
      --checks positive_data_acceptance >wrong.log || true
    grep -q 'Schema-valid request rejected' wrong.log || { cat wrong.log; exit 1; }
    ;;
  client)
    python3 -S -m openapi_python_client generate --url "$url/openapi.json" --meta none \
      --config "$here/generator.yaml" --output-path quorate --overwrite --fail-on-warning
    python3 -S "$here/client.py" "$url"
    ;;
  *) exit 2 ;;
esac
