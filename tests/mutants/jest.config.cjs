"use strict";
// The projects of the suite, with a mutation in one of their source files.
const { join } = require("node:path");

// A test of one tier may run a mutant against the specs of another.
delete process.env.QUORATE_TIER;
const { projects, testTimeout } = require("../jest.config.cjs");

const withMutation = (transform) =>
  Object.fromEntries(
    Object.keys(transform).map((pattern) => [pattern, join(__dirname, "mutating-transform.cjs")]),
  );

module.exports = {
  // With the short default, a slow machine would seem to catch a mutant.
  testTimeout,
  testSequencer: join(__dirname, "nearest-first.cjs"),
  projects: projects.map((project) => ({
    ...project,
    transform: withMutation(project.transform),
    testEnvironment: join(__dirname, "until-failure.cjs"),
    setupFiles: [join(__dirname, "no-shrinking.cjs")],
  })),
};
