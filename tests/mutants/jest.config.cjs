"use strict";
// The projects of the suite, with a mutation in one of their source files.
const { join } = require("node:path");

// A test of one tier may hunt a mutant with the specs of another.
delete process.env.QUORATE_TIER;
const { projects } = require("../jest.config.cjs");

const withMutation = (transform) =>
  Object.fromEntries(
    Object.keys(transform).map((pattern) => [pattern, join(__dirname, "mutating-transform.cjs")]),
  );

module.exports = {
  projects: projects.map((project) => ({ ...project, transform: withMutation(project.transform) })),
};
