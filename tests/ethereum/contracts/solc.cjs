#!/usr/bin/env node
// npm's solc with the command line of the native one, as far as forge uses it.
if (process.argv.includes("--version")) {
  console.log(`Version: ${require("solc/package.json").version}+commit.00000000`);
} else {
  console.log(require("solc").compile(require("node:fs").readFileSync(0, "utf8")));
}
