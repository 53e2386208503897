# Nobody reads the generated code, so it is not formatted.
post_hooks: []
# The generator has no reader for these media types.
content_type_overrides:
  "*/*": application/octet-stream
  application/x-ndjson: text/plain
