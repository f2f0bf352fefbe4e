import { setFlagsFromString } from "node:v8";
import { backgroundClock } from "@quorate/base";
import { adaptHeapGrowth } from "./heap-growth";
import { AMPLE_BYTES } from "./memory-budget";
import { memoryLimitOf } from "./memory-limit";
import { quietTimeOfProcess } from "./quiet-time";

/**
 * Calls of a function before V8's best compiler takes it, in a process with little memory. V8's default is 3000. The compiler's code saves a member
 * about a fifth of its processor time. But while the compiler works, it takes some tens of MiB.
 */
const SCARCE_OPTIMIZED_AFTER_CALLS = 20_000;
/** V8's memory reducer begins no sooner after the start of the process. */
const REDUCER_DELAY_MS = 8000;
/** About 25 days. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * Makes full garbage collections rare in all threads. V8 also counts memory outside its heap, such
 * as messages and rows. With a small heap, it therefore ran a full collection several times a second, which cost a seventh of the
 * throughput. The second flag lets that memory count together with the heap, and not by a limit of its own: ten callers then get a
 * tenth more lists of 5 MB. The last flag chooses between memory and optimized code, by the memory limit.
 *
 * Call it after the threads have started. With a changed flag, V8 refuses Node's precompiled modules and compiles them again.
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
  if (memoryLimitOf(memoryLimit).bytes < AMPLE_BYTES)
    setFlagsFromString(`--invocation-count-for-turbofan=${SCARCE_OPTIMIZED_AFTER_CALLS}`);
  else stopMemoryReducer();
}

/** V8's memory reducer takes a cluster's usual load for idleness, and would drop the optimized code about every two minutes. */
function stopMemoryReducer(): void {
  if (performance.now() < REDUCER_DELAY_MS) return setFlagsFromString("--memory-reducer-gc-count=0");
  // It may have begun a collection, and V8 would abort at a lower count. So only its next rounds are put off.
  for (const flag of ["--memory-reducer-delay-ms", "--gc-memory-reducer-start-delay-ms"])
    setFlagsFromString(`${flag}=${DELAY_MS_MAX}`);
}
