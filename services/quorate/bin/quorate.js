#!/usr/bin/env node
"use strict";
// Starts the program, or says what is missing. An old Node must be able to parse this file.
const { existsSync } = require("node:fs");
const { join } = require("node:path");

const NODE_MAJOR_MIN = 26;
const main = join(__dirname, "../dist/main.js");

if (parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  fail(
    `Quorate needs Node ${NODE_MAJOR_MIN} or newer, but ${process.execPath} is Node ${process.versions.node}. Put a newer one first on ` +
      "the PATH, or install Quorate's archive or Debian package, which bring their own. In a checkout, run `npm run build`.",
  );
} else if (!existsSync(main)) {
  fail(
    "Quorate is not built yet: run `npm run build` once, or use `npm run quorate -- ...`, which builds when needed.",
  );
} else {
  require(main);
}

function fail(message) {
  console.error(message);
  process.exitCode = 1;
}
