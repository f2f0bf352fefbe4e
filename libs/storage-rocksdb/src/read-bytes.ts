const NOTIFY_EVERY_BYTES = 2 * 1024 * 1024;

let listener: (() => void) | undefined;
let unreportedBytes = 0;

/**
 * Calls `callback` each time this thread has read another 2 MiB of values by key lookups. Each value is a new
 * buffer, and most of these buffers become garbage at once.
 */
export function onLookupBytes(callback: () => void): void {
  listener = callback;
}

export function countLookupBytes(bytes: number): void {
  unreportedBytes += bytes;
  if (unreportedBytes < NOTIFY_EVERY_BYTES) return;
  unreportedBytes = 0;
  listener?.();
}
