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
 * Tunes glibc's allocator to return freed memory to the operating system. By default, glibc keeps up to 64
 * MiB per thread, plus every gap between blocks that are in use. The `mallopt` calls have the same effect as
 * the `MALLOC_*` environment variables, but don't depend on how the process was started. With another
 * allocator, this function does nothing.
 */
export function tuneAllocator({
  mmapThresholdBytes,
  arenas,
}: Pick<MemoryBudget, "mmapThresholdBytes" | "arenas">): NativeAllocator {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous, and the tuning must be done before any thread starts
    const libc = (require("koffi") as typeof koffi).load(null);
    const mallocTrim = libc.func("int malloc_trim(size_t)");
    const mallopt = libc.func("int mallopt(int, int)");
    mallopt(M_MMAP_THRESHOLD, mmapThresholdBytes);
    mallopt(M_TRIM_THRESHOLD, 2 * mmapThresholdBytes);
    if (arenas !== undefined) mallopt(M_ARENA_MAX, arenas);
    // Only one `malloc_trim` call is queued at a time. A hanging disk can block libuv's thread pool, and
    // koffi (the FFI library) throws once 256 calls are waiting.
    let isTrimming = false;
    const trimInBackground = (): void => {
      if (isTrimming) return;
      isTrimming = true;
      mallocTrim.async(0, () => (isTrimming = false));
    };
    return { trim: () => void mallocTrim(0), trimInBackground };
  } catch {
    return { trim: () => undefined, trimInBackground: () => undefined };
  }
}
