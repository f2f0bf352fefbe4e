"use strict";
// The projects of the suite, for a run that has a deadline.
const { join } = require("node:path");
const config = require("../jest.config.cjs");

const runner = join(__dirname, "deadline-runner.cjs");

module.exports = {
  ...config,
  rootDir: "..",
  projects: config.projects.map((project) => ({ ...project, runner })),
};
