"use strict";
// A jest transformer: @swc/jest, with direct imports, and with one cache for all projects.
const swcJest = require("@swc/jest");
const { withDirectImports } = require("../infra/scripts/direct-imports.cjs");

const swc = swcJest.createTransformer({
  jsc: { parser: { syntax: "typescript" }, target: "es2024" },
  module: { type: "commonjs" },
  sourceMaps: "inline",
});

module.exports = {
  canInstrument: swc.canInstrument,
  process: (source, path, options) => swc.process(withDirectImports(source), path, options),
  // The configurations of the projects differ only in their specs, which don't change the result.
  getCacheKey: (source, path, options) =>
    swc.getCacheKey(withDirectImports(source), path, { ...options, configString: "" }),
};
