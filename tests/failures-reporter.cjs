"use strict";
const { appendFileSync } = require("node:fs");
const { relative } = require("node:path");
const { stripVTControlCharacters } = require("node:util");

const LINES_MAX = 3;
const COLUMNS_MAX = 200;

/** Adds each failure in a few lines to the file that QUORATE_FAILURES names. CI prints it last, because a long log is often cut. */
module.exports = class FailuresReporter {
  onTestFileResult({ path }, { testResults, testExecError }) {
    const note = (name, message) =>
      appendFileSync(process.env.QUORATE_FAILURES, `${relative("", path)}: ${name}\n${shortened(message)}\n`);
    if (testExecError) note("the file", testExecError.stack ?? testExecError.message);
    for (const { status, fullName, failureMessages } of testResults)
      if (status === "failed") note(fullName, failureMessages[0] ?? "");
  }
};

/** Keeps the start of a message, and the first places of its stack that are ours. */
function shortened(message) {
  const lines = stripVTControlCharacters(message).split("\n");
  const isPlace = (line) => /^\s+at /.test(line);
  const text = lines.filter((line) => line.trim() !== "" && !isPlace(line));
  const places = lines.filter((line) => isPlace(line) && !/node_modules|node:|<anonymous>\)/.test(line));
  return [...text.slice(0, LINES_MAX), ...places.slice(0, LINES_MAX)]
    .map((line) => `  ${line.trim().slice(0, COLUMNS_MAX)}`)
    .join("\n");
}
