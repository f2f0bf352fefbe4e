"use strict";
// Loads a part of a program: see lazy-parts.mjs. This file is bundled into the programs.
const { readFileSync } = require("node:fs");
const { createRequire, wrap } = require("node:module");
const { dirname, join } = require("node:path");

const CHECKSUM_BYTES = 4;

/** @param path Seen from the program's file. */
module.exports = function loadPart(path) {
  const file = join(__dirname, path);
  const load = createRequire(file);
  if (load.cache[file] !== undefined) return load(file);
  let stored;
  try {
    stored = readFileSync(bytecodeFileOf(file));
  } catch {
    return load(file);
  }
  const source = readFileSync(file);
  const bytecode = stored.subarray(CHECKSUM_BYTES);
  // V8 refuses bytecode of another version or other flags, and then compiles. It doesn't notice damage or a changed source.
  if (!checksumOf(source, bytecode).equals(stored.subarray(0, CHECKSUM_BYTES))) return load(file);
  return runScript(scriptOf(file, source, bytecode), file);
};

function runScript(script, file) {
  const load = createRequire(file);
  const part = (load.cache[file] = { exports: {}, loaded: true, children: [] });
  script.runInThisContext()(part.exports, load, part, file, dirname(file));
  return part.exports;
}

function bytecodeFileOf(file) {
  return file.replace(/\.js$/, ".bytecode");
}

function scriptOf(filename, source, cachedData) {
  const { Script } = require("node:vm");
  return new Script(wrap(source.toString()), { filename, cachedData });
}

function checksumOf(source, bytecode) {
  const { crc32 } = require("node:zlib");
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32LE(crc32(bytecode, crc32(source)));
  return checksum;
}

Object.assign(module.exports, { bytecodeFileOf, checksumOf, runScript, scriptOf });
