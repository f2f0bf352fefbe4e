"use strict";
const { runInContext } = require("node:vm");
const { TestEnvironment } = require("jest-environment-node");

/**
 * Globals that hot loops use. `Date`, `performance` and timers are missing, because fake timers replace them.
 */
const NAMES = [
  "Array",
  "ArrayBuffer",
  "BigInt",
  "Boolean",
  "Buffer",
  "DataView",
  "Error",
  "Float64Array",
  "Int32Array",
  "JSON",
  "Map",
  "Math",
  "Number",
  "Object",
  "Promise",
  "Set",
  "String",
  "Uint8Array",
  "Uint32Array",
];

/**
 * Jest's environment for Node, with fast access to common globals. Jest's global object is a proxy, so V8
 * can't optimize code that reads `Math` or `Uint8Array` from it. Constants of the same names hide those
 * properties.
 */
module.exports = class FastGlobals extends TestEnvironment {
  async setup() {
    await super.setup();
    runInContext(`const { ${NAMES.join(", ")} } = globalThis;`, this.getVmContext());
  }
};
