"use strict";
// Gives a bundled spec jest's functions on Node's own runner. Jest itself needs native packages, which npm
// installs for one architecture.
const { after, afterEach, before, beforeEach, describe, it } = require("node:test");
const { expect } = require("expect");
const { bind } = require("jest-each");
const { ModuleMocker } = require("jest-mock");

function withEach(declare) {
  const plain = (title, body) => void declare(title, () => body());
  return Object.assign(plain, { each: bind(plain, false), skip: declare.skip });
}

Object.assign(globalThis, { expect, afterEach, beforeEach, afterAll: after, beforeAll: before });
Object.assign(globalThis, {
  describe: withEach(describe),
  it: withEach(it),
  jest: new ModuleMocker(globalThis),
});
