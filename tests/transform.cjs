"use strict";
// A jest transformer: @swc/jest, with one cache for all projects.
const swcJest = require("@swc/jest");

const transformer = (lazy) =>
  swcJest.createTransformer({
    jsc: { parser: { syntax: "typescript" }, target: "es2024" },
    module: { type: "commonjs", lazy },
    sourceMaps: "inline",
  });

const usual = transformer(false);
// Each spec loads its modules anew. The `index.ts` of a project therefore loads a file only when one of its
// names is used.
const forIndex = transformer({ patterns: ["."] });
const transformerOf = (path) => (/\/(?:src\/index|client\/src\/internal)\.ts$/.test(path) ? forIndex : usual);

module.exports = {
  canInstrument: usual.canInstrument,
  process: (source, path, options) => transformerOf(path).process(source, path, options),
  // The configurations of the projects differ only in their specs, which don't change the result.
  getCacheKey: (source, path, options) =>
    transformerOf(path).getCacheKey(source, path, { ...options, configString: "" }),
};
