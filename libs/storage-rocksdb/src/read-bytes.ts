const NOTICE_BYTES = 2 * 1024 * 1024;

let listener: (() => void) | undefined;
let unnoticedBytes = 0;

/** Calls `notice` whenever this thread has looked up another 2 MiB. Each value is a new buffer, and most become garbage at once. */
export function noticeLookups(notice: () => void): void {
  listener = notice;
}

export function lookedUp(bytes: number): void {
  unnoticedBytes += bytes;
  if (unnoticedBytes < NOTICE_BYTES) return;
  unnoticedBytes = 0;
  listener?.();
}
