"use strict";
// A jest reporter that writes the number of specs and the first failure to the file in the environment.
// (--json fails on errors that contain a bigint.)
const { writeFileSync } = require("node:fs");

module.exports = class FirstFailureReporter {
  #first;

  onTestResult(_test, { testExecError, testResults }) {
    const failed = testResults.find(({ status }) => status === "failed");
    this.#first ??= failed?.fullName ?? (testExecError && "a spec file cannot be loaded");
  }

  onRunComplete(_contexts, { numTotalTests }) {
    const report = { specs: numTotalTests, failed: this.#first };
    writeFileSync(process.env["QUORATE_MUTANT_REPORT"], JSON.stringify(report));
  }
};
