"use strict";
const { default: Runner } = require("jest-runner");
const { nameOf } = require("../step-record.cjs");

/** Runs specs in the order of the command line, and begins none after the time in QUORATE_LAST_START. Running specs may finish. */
module.exports = class DeadlineRunner extends Runner {
  #begun = new Set();

  runTests(tests, _watcher, options) {
    this.on("test-file-start", ([test]) => this.#begun.add(test));
    const place = ({ path }) => process.argv.indexOf(nameOf(path));
    const ordered = tests.toSorted((one, other) => place(one) - place(other));
    // Jest asks the watcher before each spec. Only an event of the watcher would end running specs.
    const watcher = { isInterrupted: () => Date.now() > Number(process.env.QUORATE_LAST_START), on() {} };
    return super.runTests(ordered, watcher, { ...options, serial: false });
  }

  /** Jest reports a spec that it has not begun as a failure. */
  on(event, listener) {
    if (event !== "test-file-failure") return super.on(event, listener);
    return super.on(event, ([test, error]) => this.#begun.has(test) && listener([test, error]));
  }
};
