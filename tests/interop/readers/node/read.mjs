// Reads files as applications do, and prints what they get.
//
//     node read.mjs READER <paths      a line of JSON for each path; ../README.md describes it

import { readFileSync } from "node:fs";
import { parseEnv } from "node:util";
import dotenv from "dotenv";
import * as jsYaml from "js-yaml";
import * as jsYaml4 from "js-yaml-4";
import { parse as parseToml } from "smol-toml";
import { parse as parseYaml } from "yaml";

const readers = {
  "js-yaml": (text) => jsYaml.load(text),
  "js-yaml-4": (text) => jsYaml4.load(text),
  yaml: (text) => parseYaml(text),
  "yaml-1.1": (text) => parseYaml(text, { version: "1.1" }),
  "JSON.parse": (text) => JSON.parse(text),
  "smol-toml": (text) => parseToml(text, { integersAsBigInt: "asNeeded" }),
  dotenv: (text) => dotenv.parse(text),
  "node-env-file": (text) => parseEnv(text),
};

function typed(value) {
  if (value === null) return { null: true };
  if (Array.isArray(value)) return { list: value.map(typed) };
  switch (typeof value) {
    case "boolean":
      return { b: value };
    case "bigint":
      return { n: String(value) };
    case "number":
      return { n: Object.is(value, -0) ? "-0" : String(value) };
    case "string":
      return { s: value };
  }
  if (value instanceof Date) return { date: value.toISOString() };
  return { map: Object.entries(value).map(([key, member]) => [typed(key), typed(member)]) };
}

function read(path) {
  try {
    return typed(readers[process.argv[2]](readFileSync(path, "utf8")));
  } catch (error) {
    return { error: String(error) };
  }
}

const paths = readFileSync(0, "utf8").split("\n").slice(0, -1);
process.stdout.write(paths.map((path) => `${JSON.stringify(read(path))}\n`).join(""));
