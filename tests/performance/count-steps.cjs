"use strict";
// Preloaded into a member by steps.spec.ts. Each thread appends a line for each step to a file of the process.
const { openSync, writeSync } = require("node:fs");
const { join } = require("node:path");
const { isMainThread, MessagePort } = require("node:worker_threads");

const { STEPS_FOLDER, STEPS_VALUE_BYTES } = process.env;
const file = openSync(join(STEPS_FOLDER, `${process.pid}`), "a");
const count = (step) => writeSync(file, `${step}\n`);
const hasValue = (bytes) => ArrayBuffer.isView(bytes) && bytes.byteLength >= Number(STEPS_VALUE_BYTES);

/** Counts the calls of a function. What it calls itself belongs to the same step. */
let depth = 0;
function watch(owner, name, step, counts = () => true) {
  const original = owner[name];
  owner[name] = function (...args) {
    depth += 1;
    try {
      const result = original.apply(this, args);
      if (depth === 1 && counts(this, args, result)) count(step);
      return result;
    } finally {
      depth -= 1;
    }
  };
}

const typedArrays = Object.getPrototypeOf(Uint8Array.prototype);
watch(Atomics, "notify", "messages");
watch(MessagePort.prototype, "postMessage", "clones");
// Another thread takes a further turn whenever the system interrupts it until its next message has come.
watch(globalThis, "setImmediate", "turns", () => isMainThread);
watch(typedArrays, "set", "copies", (_, [source]) => hasValue(source));
watch(typedArrays, "slice", "copies", (_, __, copy) => hasValue(copy));
watch(Buffer, "from", "copies", (_, [source]) => hasValue(source));
watch(Buffer, "concat", "copies", (_, __, copy) => hasValue(copy));
watch(Buffer.prototype, "copy", "copies", (_, __, length) => length >= Number(STEPS_VALUE_BYTES));
globalThis.Uint8Array = new Proxy(Uint8Array, {
  construct(type, args, subclass) {
    if (hasValue(args[0])) count("copies");
    return Reflect.construct(type, args, subclass === globalThis.Uint8Array ? type : subclass);
  },
});
