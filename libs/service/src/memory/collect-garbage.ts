import { setFlagsFromString } from "node:v8";
import { measureMemory, runInNewContext } from "node:vm";
import type { Collection } from "./heap-keeper";

const GC_OPTIONS = {
  young: { type: "minor" },
  all: undefined,
  shrink: { type: "major", flavor: "last-resort" },
} as const;

type Collector = (options?: (typeof GC_OPTIONS)[keyof typeof GC_OPTIONS]) => void;

let collector = (globalThis as { gc?: Collector }).gc;

/** Has V8 collect the garbage of this thread. */
export function collectGarbage(collection: Collection): void {
  if (collection === "background") return startBackgroundCollection();
  if (collector === undefined) {
    // While a flag is changed, V8 refuses precompiled modules. If another thread resets it first, the next call gets the function.
    setFlagsFromString("--expose-gc");
    collector = runInNewContext("globalThis.gc") as Collector | undefined;
    setFlagsFromString("--no-expose-gc");
  }
  const options = GC_OPTIONS[collection];
  if (options === undefined) collector?.();
  else collector?.(options);
}

/** A measurement of memory is Node's only call that starts one of V8's usual collections, which keep the optimized code. */
function startBackgroundCollection(): void {
  // Node would print a warning that the call is experimental, in the middle of a log of JSON lines.
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  void measureMemory({ execution: "eager" });
  process.emitWarning = emitWarning;
}
