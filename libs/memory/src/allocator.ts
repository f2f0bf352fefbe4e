import type * as koffi from "koffi";
import type { MemoryBudget } from "./memory-budget";

/** The settings of `mallopt`. */
const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
const M_ARENA_MAX = -8;

/** The allocator of buffers and of RocksDB. */
export interface Allocator {
  /** Returns its free pages to the system. Takes some milliseconds. */
  trim(): void;
  /** The same on a thread of Node's pool. */
  trimInBackground(): void;
}

/**
 * Makes glibc's allocator return freed memory. By itself it keeps up to 64 MiB for each thread, and every gap between the blocks in use.
 * Calls do what the `MALLOC_*` variables would, however the process was started. With another allocator nothing happens.
 */
export function tuneAllocator({
  returnedBlockBytes,
  arenas,
}: Pick<MemoryBudget, "returnedBlockBytes" | "arenas">): Allocator {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- the threads must not start before, and `import()` is asynchronous
    const c = (require("koffi") as typeof koffi).load(null);
    const trim = c.func("int malloc_trim(size_t)");
    const set = c.func("int mallopt(int, int)");
    set(M_MMAP_THRESHOLD, returnedBlockBytes);
    set(M_TRIM_THRESHOLD, 2 * returnedBlockBytes);
    if (arenas !== undefined) set(M_ARENA_MAX, arenas);
    // A disk that hangs can block the pool, and koffi throws once 256 calls wait.
    let isTrimming = false;
    const trimInBackground = (): void => {
      if (isTrimming) return;
      isTrimming = true;
      trim.async(0, () => (isTrimming = false));
    };
    return { trim: () => void trim(0), trimInBackground };
  } catch {
    return { trim: () => undefined, trimInBackground: () => undefined };
  }
}
