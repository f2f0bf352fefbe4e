"use strict";
const { stripVTControlCharacters } = require("node:util");
const { nameOf, recordFailure, recordSpec } = require("./step-record.cjs");

const LINES_MAX = 3;
const COLUMNS_MAX = 200;

/**
 * Records the outcome and the time of each spec, and each failure in a few lines. `.ci/run` prints those
 * last, because a long log is often cut.
 */
module.exports = class RecordReporter {
  #beganAt = new Map();
  #noted = new Set();

  onTestFileStart({ path }) {
    this.#beganAt.set(path, performance.now());
  }

  /**
   * A run may be interrupted in the middle of a spec. The next call must still name a test that has failed
   * until then.
   */
  onTestCaseResult({ path }, { status, fullName, failureMessages }) {
    if (status === "failed") this.#note(path, fullName, failureMessages[0] ?? "");
  }

  #note(path, name, message) {
    const title = `${nameOf(path)}: ${name}`;
    if (!this.#noted.has(title)) recordFailure(`${title}\n${shortened(message)}`);
    this.#noted.add(title);
  }

  onTestFileResult({ path }, { testResults, testExecError }) {
    const note = (name, message) => this.#note(path, name, message);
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
