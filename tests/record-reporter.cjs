"use strict";
const { stripVTControlCharacters } = require("node:util");
const { nameOf, recordFailure, recordSpec } = require("./step-record.cjs");

const LINES_MAX = 3;
const COLUMNS_MAX = 200;

/** Records the outcome and the time of each spec, and each failure in a few lines. `.ci/run` prints those last, because a long log is often cut. */
module.exports = class RecordReporter {
  #beganAt = new Map();

  onTestFileStart({ path }) {
    this.#beganAt.set(path, performance.now());
  }

  onTestFileResult({ path }, { testResults, testExecError }) {
    const note = (name, message) => recordFailure(`${nameOf(path)}: ${name}\n${shortened(message)}`);
    if (testExecError) note("the file", testExecError.stack ?? testExecError.message);
    for (const { status, fullName, failureMessages } of testResults)
      if (status === "failed") note(fullName, failureMessages[0] ?? "");
      else if (status !== "passed") note(fullName, "It was skipped.");
    const hasPassed = !testExecError && testResults.every(({ status }) => status === "passed");
    recordSpec(path, hasPassed, (performance.now() - this.#beganAt.get(path)) / 1000);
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
