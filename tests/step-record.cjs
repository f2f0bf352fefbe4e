"use strict";
// Jest records its results in the directory that `.ci/steps.sh` gives to the running step of `.ci/run`.
const { appendFileSync, existsSync, readFileSync } = require("node:fs");
const { join, relative } = require("node:path");

/** `undefined` outside of `.ci/run`. */
const stepDirectory = process.env.QUORATE_STEP;

const nameOf = (path) => relative(join(__dirname, ".."), path);

function recordSpec(path, hasPassed, seconds) {
  const line = `${seconds.toFixed(1)} ${hasPassed ? "passed" : "failed"} ${nameOf(path)}\n`;
  appendFileSync(join(stepDirectory, "specs"), line);
}

function recordFailure(text) {
  appendFileSync(join(stepDirectory, "failures"), `${text}\n`);
}

/** The names of the specs that have passed in this step, before it failed or was interrupted. */
function passedSpecs() {
  if (!stepDirectory || !existsSync(join(stepDirectory, "specs"))) return new Set();
  const lines = readFileSync(join(stepDirectory, "specs"), "utf8").matchAll(/^\S+ passed (.+)$/gm);
  return new Set(Array.from(lines, ([, name]) => name));
}

module.exports = { stepDirectory, nameOf, recordSpec, recordFailure, passedSpecs };
