// Preloaded into a member by steps.spec.ts. Each thread appends a line for each step to a file of the process.
import { openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { isMainThread, MessagePort } from "node:worker_threads";

import { watchCopies } from "../harness/copies";

const file = openSync(join(process.env["STEPS_FOLDER"]!, `${process.pid}`), "a");
const valueBytes = Number(process.env["STEPS_VALUE_BYTES"]);

function countCalls(owner: object, name: string, step: string): void {
  const original = Reflect.get(owner, name) as (...parameters: unknown[]) => unknown;
  Reflect.set(owner, name, function (this: unknown, ...parameters: unknown[]) {
    const result = original.apply(this, parameters);
    writeSync(file, `${step}\n`);
    return result;
  });
}

countCalls(Atomics, "notify", "messages");
countCalls(MessagePort.prototype, "postMessage", "clones");
// Another thread takes a further turn whenever the system interrupts it until its next message has come.
if (isMainThread) countCalls(globalThis, "setImmediate", "turns");
watchCopies((parts) => {
  if (parts.reduce((sum, { byteLength }) => sum + byteLength, 0) >= valueBytes) writeSync(file, "copies\n");
});
