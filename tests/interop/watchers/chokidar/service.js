// Serves the text of a file, and reads it again when chokidar reports a change. It crashes on a
// text with the word "crash".
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { watch } from "chokidar";

const file = process.argv[2];
let text;

function load() {
  text = readFileSync(file, "utf8");
  console.log("read", text.replaceAll("\n", " "));
  if (text.includes("crash")) {
    const place = `${new Date().toISOString()} cannot apply the settings of ${file} in this service`;
    throw new Error(`${place}: the word is forbidden`);
  }
}

load();
watch(file)
  .on("change", load)
  .on("ready", () => createServer((_, response) => response.end(text)).listen(8080));
