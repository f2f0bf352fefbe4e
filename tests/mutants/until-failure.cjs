"use strict";
const FastGlobals = require("../fast-globals.cjs");

/**
 * The first failure catches a mutant, so the rest of its spec is skipped. Jest's `--bail` only leaves out
 * further specs.
 */
module.exports = class UntilFailure extends FastGlobals {
  #hasFailed = false;

  handleTestEvent({ name, test }) {
    if (name === "test_fn_failure") this.#hasFailed = true;
    if (name === "test_start" && this.#hasFailed) test.mode = "skip";
  }
};
