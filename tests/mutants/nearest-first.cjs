"use strict";
const { statSync } = require("node:fs");
const { relative, resolve } = require("node:path");
const { default: Sequencer } = require("@jest/test-sequencer");

const root = resolve(__dirname, "../..");
const { file } = JSON.parse(process.env["QUORATE_MUTATION"]);

/** The length of the common start of a spec's path and the mutated file's. */
function nearness(path) {
  const name = relative(root, path);
  let length = 0;
  while (length < file.length && name[length] === file[length]) length += 1;
  return length;
}

/**
 * The first failure ends the run of a mutant. So the specs beside the mutated file come first, and the
 * smaller of two that are equally near.
 */
module.exports = class NearestFirst extends Sequencer {
  sort(tests) {
    const bytes = ({ path }) => statSync(path).size;
    return tests.toSorted(
      (one, other) => nearness(other.path) - nearness(one.path) || bytes(one) - bytes(other),
    );
  }
};
