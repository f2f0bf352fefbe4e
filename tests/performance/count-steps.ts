// Preloaded into a member by steps.spec.ts. Each thread appends a line for each step to a file of the
// process.
import { openSync, writeSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { isMainThread, MessagePort } from "node:worker_threads";

import { watchCopies } from "../harness/byte-copies";

const file = openSync(join(process.env["STEPS_FOLDER"]!, `${process.pid}`), "a");
const valueBytes = Number(process.env["STEPS_VALUE_BYTES"]);

type Call = (...parameters: unknown[]) => unknown;

/**
 * True while the main thread does what a timer has begun. The number of such steps grows with the time that a
 * call takes.
 */
let isTimed = false;

function countCalls(owner: object, name: string, step: string, counts = () => true): void {
  const original = Reflect.get(owner, name) as Call;
  Reflect.set(owner, name, function (this: unknown, ...parameters: unknown[]) {
    const result = original.apply(this, parameters);
    if (counts()) writeSync(file, `${step}\n`);
    return result;
  });
}

function countTurns(): void {
  const timed =
    (task: Call): Call =>
    (...parameters) => {
      isTimed = true;
      // Runs after all ticks and microtasks of the task, and before the next event.
      queueMicrotask(() => process.nextTick(() => (isTimed = false)));
      return task(...parameters);
    };
  const wrapTasks = (name: string, wrap: (task: Call) => Call): void => {
    const apply = (original: Call, _self: unknown, [task, ...more]: unknown[]): unknown =>
      original(wrap(task as Call), ...more);
    Reflect.set(globalThis, name, new Proxy(Reflect.get(globalThis, name) as Call, { apply }));
  };
  wrapTasks("setTimeout", timed);
  wrapTasks("setImmediate", (task) => {
    if (isTimed) return timed(task);
    writeSync(file, "turns\n");
    return task;
  });
}

countCalls(Atomics, "notify", "messages");
for (const name of ["_write", "_writev"]) countCalls(Socket.prototype, name, "writes", () => !isTimed);
countCalls(MessagePort.prototype, "postMessage", "clones");
// Another thread takes a further turn whenever the system interrupts it until its next message has come.
if (isMainThread) countTurns();
watchCopies((parts) => {
  if (parts.reduce((sum, { byteLength }) => sum + byteLength, 0) >= valueBytes) writeSync(file, "copies\n");
});
