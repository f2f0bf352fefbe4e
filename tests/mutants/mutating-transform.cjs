"use strict";
// A jest transformer: that of the suite, after the mutation in the environment.
const { relative, resolve } = require("node:path");
const inner = require("../transform.cjs");

const root = resolve(__dirname, "../..");
const mutation = JSON.parse(process.env["QUORATE_MUTATION"] ?? "null");

const mutated = (source, path) =>
  relative(root, path) === mutation?.file ? source.replace(mutation.find, () => mutation.replace) : source;

module.exports = {
  canInstrument: inner.canInstrument,
  process: (source, path, options) => inner.process(mutated(source, path), path, options),
  getCacheKey: (source, path, options) => inner.getCacheKey(mutated(source, path), path, options),
};
