import type * as koffi from "koffi";
import type { MemoryBudget } from "./memory-budget";

/** The parameter numbers of glibc's `mallopt`. */
const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
const M_ARENA_MAX = -8;

/** The native allocator, `malloc`, which serves buffers and RocksDB. */
export interface NativeAllocator {
  /** Returns the allocator's free pages to the system. Blocks for some milliseconds. */
  trim(): void;
  /** Like `trim`, but runs on libuv's thread pool. */
  trimInBackground(): void;
}

/**
 * Tunes glibc's allocator to return freed memory. By default it keeps up to 64 MiB for each thread, and every
 * gap between the blocks in use. The `mallopt` calls do what the `MALLOC_*` variables would, however the
 * process was started. With another allocator nothing happens.
 */
export function tuneAllocator({
  mmapThresholdBytes,
  arenas,
}: Pick<MemoryBudget, "mmapThresholdBytes" | "arenas">): NativeAllocator {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- the threads must not start before, and `import()` is asynchronous
    const libc = (require("koffi") as typeof koffi).load(null);
    const trim = libc.func("int malloc_trim(size_t)");
    const mallopt = libc.func("int mallopt(int, int)");
    mallopt(M_MMAP_THRESHOLD, mmapThresholdBytes);
    mallopt(M_TRIM_THRESHOLD, 2 * mmapThresholdBytes);
    if (arenas !== undefined) mallopt(M_ARENA_MAX, arenas);
    // Only one trim is queued at a time: a hanging disk can block the thread pool, and koffi throws once 256
    // calls wait.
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
