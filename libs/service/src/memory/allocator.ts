import type * as koffi from "koffi";
import { textOf } from "./memory-limit";
import type { MemoryBudget } from "./memory-budget";

/** The settings of `mallopt`. */
const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
const M_ARENA_MAX = -8;
const MADV_DONTNEED = 4;

/** The allocator of buffers and of RocksDB. */
export interface Allocator {
  /** Returns its free pages to the system. Takes some milliseconds. */
  trim(): void;
  /** Lets go of the pages of programs. Those that are used again come back from the cache of the system, which may drop the others. */
  releaseCode(): void;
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
    const advise = c.func("int madvise(uintptr_t, size_t, int)");
    return {
      trim: () => void trim(0),
      releaseCode: () =>
        unchangedMappings().forEach(({ from, bytes }) => void advise(from, bytes, MADV_DONTNEED)),
    };
  } catch {
    return { trim: () => undefined, releaseCode: () => undefined };
  }
}

/** A mapping of a file that can't be written, with the size of its pages that differ from the file. */
const READ_ONLY_FILE = /^([0-9a-f]+)-([0-9a-f]+) r-[x-]p \S+ \S+ [1-9][^]*?^Anonymous: +(\d+)/gm;

function unchangedMappings(): { readonly from: bigint; readonly bytes: bigint }[] {
  return [...textOf("/proc/self/smaps").matchAll(READ_ONLY_FILE)]
    .filter(([, , , changed]) => changed === "0")
    .map(([, from, to]) => ({ from: BigInt(`0x${from}`), bytes: BigInt(`0x${to}`) - BigInt(`0x${from}`) }));
}
