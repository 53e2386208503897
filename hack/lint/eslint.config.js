import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  // The dashboard's tests run in Node, and send functions to the browser.
  { languageOptions: { globals: { ...globals.browser, ...globals.node } } },
];
