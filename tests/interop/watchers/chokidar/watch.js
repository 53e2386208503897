// Watches a file or a whole directory, and prints the value of each JSON file that chokidar reports.
import { readFileSync } from "node:fs";
import { watch } from "chokidar";

function print(path) {
  if (!path.endsWith(".json") || path.endsWith("..manifest.json")) return;
  try {
    console.log("saw", JSON.parse(readFileSync(path, "utf8")).value);
  } catch (error) {
    // A directory's watch also reports the files of a folder that is being written or deleted.
    console.error(error.message);
  }
}

watch(process.argv[2])
  .on("add", print)
  .on("change", print)
  .on("error", (error) => console.error(error.message))
  .on("ready", () => console.log("watches"));
