# What this checkout breaks on purpose since the latest release, and new rules that break nothing.
# docs/development/compatibility.md explains both lists.
breaks:
- step: and the lists give the same outcome
  findings:
  - '* output `status*` *outcome: value is now "InProgress"'
harmless: []
