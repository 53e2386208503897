/* Puts the code together that most sidecars never run. Linux maps 64 KiB around each page that a
   program uses, so unused functions between used ones count as resident memory. A pattern that
   matches nothing does no harm. */
SECTIONS {
  .text.cold : {
    /* The token commands of a kubeconfig, and reports of errors. */
    *(.text.*regex_* .text.*aho_corasick*)
    *(.text.*jsonpath_rust* .text.*4pest* .text.*annotate_snippets*)
    *(.text.*5gimli* .text.*addr2line* .text.*rustc_demangle* .text.*backtrace_rs*)
    /* The local API. */
    *(.text.*quorate_coordination* .text.*quorate_local_api*)
    *(.text.*quorate_sidecar3api* .text.*quorate_sidecar..api* .text.*schemars*)
    *(.text.*core..fmt..Debug*)
    *(.text.unlikely.*)
    /* A pod has no kubeconfig. */
    *(.text.*serde_saphyr* .text.*granit_parser* .text.*file_config*)
  }
} INSERT AFTER .text;
