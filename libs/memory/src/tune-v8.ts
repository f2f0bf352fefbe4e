import { setFlagsFromString } from "node:v8";
import { backgroundClock } from "@quorate/base";
import { adaptHeapGrowth } from "./heap-growth";
import { AMPLE_BYTES } from "./memory-budget";
import { resolveMemoryLimit } from "./memory-limit";
import { quietTimeOfProcess } from "./quiet-time";

/**
 * How often a function is called before TurboFan optimizes it, in a process with little memory. V8's default
 * is 3000. Optimized code saves a member about a fifth of its CPU time, but the compiler needs some tens of
 * MiB while it works.
 */
const LOW_MEMORY_TURBOFAN_THRESHOLD = 20_000;
/** V8's memory reducer starts no sooner than this after the start of the process. */
const MEMORY_REDUCER_START_DELAY_MS = 8000;
/** The longest delay that fits into a V8 flag: about 25 days. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * Sets V8 flags that make full garbage collections rare in all threads.
 *
 * V8 also counts memory outside its heap, such as messages and rows. With a small heap, its defaults
 * therefore run a full collection several times a second, which costs a seventh of the throughput.
 * `--heap-growing-percent` lets the heap grow more between collections.
 * `--external-memory-accounted-in-global-limit` counts the outside memory together with the heap, and not
 * against a limit of its own. That gives ten concurrent clients 10% more throughput for lists of 5 MB. The
 * remaining flags trade optimized code against memory, depending on the memory limit.
 *
 * Call this function after the threads have started. With a changed flag, V8 refuses Node's precompiled
 * modules and compiles them again.
 *
 * @param memoryLimit The value of `--memory-limit`.
 */
export function tuneV8(memoryLimit: number | undefined): void {
  adaptHeapGrowth({
    clock: backgroundClock,
    quietMs: quietTimeOfProcess(),
    setGrowthPercent: (percent) => setFlagsFromString(`--heap-growing-percent=${percent}`),
  });
  setFlagsFromString("--external-memory-accounted-in-global-limit");
  if (resolveMemoryLimit(memoryLimit).bytes < AMPLE_BYTES)
    setFlagsFromString(`--invocation-count-for-turbofan=${LOW_MEMORY_TURBOFAN_THRESHOLD}`);
  else stopMemoryReducer();
}

/**
 * Disables V8's memory reducer. It mistakes a cluster's usual load for idleness, and would drop the optimized
 * code about every two minutes.
 */
function stopMemoryReducer(): void {
  if (performance.now() < MEMORY_REDUCER_START_DELAY_MS)
    return setFlagsFromString("--memory-reducer-gc-count=0");
  // V8's memory reducer may already have begun a collection, and V8 would abort if
  // `--memory-reducer-gc-count` were lowered then. So the reducer's next runs are postponed instead.
  for (const flag of ["--memory-reducer-delay-ms", "--gc-memory-reducer-start-delay-ms"])
    setFlagsFromString(`${flag}=${DELAY_MS_MAX}`);
}
