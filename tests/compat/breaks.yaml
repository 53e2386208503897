# What this checkout breaks on purpose since the latest release, and new rules that break nothing.
# docs/development/compatibility.md explains both lists.
breaks: []
harmless: []
