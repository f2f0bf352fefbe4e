import { setFlagsFromString } from "node:v8";
import { AMPLE_BYTES } from "./memory-budget";
import { memoryLimitOf } from "./memory-limit";

/** Growth of the heap before a full garbage collection, in percent. V8 uses up to this value for large heaps. */
const GROWTH_PERCENT = 300;
/**
 * Calls of a function before V8's best compiler takes it; by default 3000. Its code saves a member about a fifth of its processor time,
 * and at the usual load of a cluster most functions reach 20,000 calls only after many minutes. But while the compiler works, it takes some
 * tens of MiB. So a process with little memory lets it work slowly.
 */
const OPTIMIZED_AFTER_CALLS = { ample: 600, scarce: 20_000 };

/**
 * Makes full garbage collections rare in all threads. V8 also counts memory outside its heap, such
 * as messages and rows. With a small heap, it therefore ran a full collection several times a second, which cost a seventh of the
 * throughput. The second flag lets that memory count together with the heap, and not by a limit of its own: ten callers then get a
 * tenth more lists of 5 MB.
 *
 * Call it after the threads have started. With a changed flag, V8 refuses Node's precompiled modules and compiles them again.
 *
 * @param memoryLimit The value of `--memory-limit`.
 */
export function tuneV8(memoryLimit: number | undefined): void {
  const memory = memoryLimitOf(memoryLimit).bytes < AMPLE_BYTES ? "scarce" : "ample";
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`);
  setFlagsFromString("--external-memory-accounted-in-global-limit");
  setFlagsFromString(`--invocation-count-for-turbofan=${OPTIMIZED_AFTER_CALLS[memory]}`);
}
