"use strict";
const { relative } = require("node:path");

/** Fails a run in which a test was skipped. A missing program must not pass for a green test in CI. */
module.exports = class SkipsReporter {
  #skipped = [];

  onTestFileResult({ path }, { testResults }) {
    for (const { status, fullName } of testResults)
      if (status !== "passed" && status !== "failed")
        this.#skipped.push(`${relative("", path)}: ${fullName}`);
  }

  onRunComplete() {
    if (this.#skipped.length > 0) console.error(`\nThese tests were skipped:\n${this.#skipped.join("\n")}`);
  }

  getLastError() {
    return this.#skipped.length > 0 ? new Error("Tests were skipped.") : undefined;
  }
};
