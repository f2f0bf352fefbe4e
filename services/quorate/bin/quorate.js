#!/usr/bin/env node
"use strict";
// Starts the program, or says what is missing. The script `quorate` beside this file runs this file with Quorate's own Node. If a Node
// that is too old runs this file, the process replaces itself with Quorate's Node. A child process would not end with its parent.
const { existsSync, realpathSync } = require("node:fs");
const { join } = require("node:path");

const NODE_MAJOR_MIN = 26;
const main = join(__dirname, "../dist/main.js");

if (!existsSync(main)) {
  fail(
    "Quorate is not built yet: run `npm run build` once, or use `npm run quorate -- ...`, which builds when needed.",
  );
} else if (Number(process.versions.node.split(".")[0]) >= NODE_MAJOR_MIN) {
  require(main);
} else if (process.argv.some((word) => word.includes("\ufffd"))) {
  // This Node has already replaced bytes that aren't UTF-8, so it can't pass them on.
  fail(`An argument is not UTF-8. Run ${join(__dirname, "quorate")}, which keeps its bytes.`);
} else {
  try {
    const node = require("./own-node.js").ownNode();
    // After an update of a checkout, its Node may be this one. The process would then replace itself for ever.
    if (realpathSync(node) === process.execPath)
      fail(`Quorate needs Node ${NODE_MAJOR_MIN}, but ${node} is ${process.version}. Run \`npm run build\`.`);
    else become([node, ...process.argv.slice(1)]);
  } catch (error) {
    fail(error.message);
  }
}

/** Replaces this process by another program. Node itself can do that only from 22.15 on. */
function become(command) {
  const { errno, load } = require("koffi");
  const c = load(null);
  const F_SETFD = 2;
  const setDescriptor = c.func("int fcntl(int, int, ...)");
  // Node marks its standard streams to be closed at this moment.
  for (const stream of [0, 1, 2]) setDescriptor(stream, F_SETFD, "int", 0);
  c.func("int execv(const char *, const char **)")(command[0], [...command, null]);
  fail(`Cannot start ${command[0]}: error ${errno()}.`);
}

function fail(message) {
  console.error(message);
  process.exitCode = 1;
}
