type Recycle = (memory: ArrayBuffer) => void;

const recyclers = new WeakMap<ArrayBufferLike, Recycle>();

/**
 * Registers a callback that recycles the buffer of `bytes` when its last user releases it. Allocating a new
 * buffer for each large response costs more: the system must zero it, and V8 collects garbage more often.
 *
 * @param recycle Called at most once. It is not called if the buffer is never released, which does no harm.
 */
export function recycleOnRelease(bytes: Uint8Array, recycle: Recycle): void {
  recyclers.set(bytes.buffer, recycle);
}

/**
 * Prevents a buffer from being recycled. Call it when the buffer gets several users, and none of them knows
 * whether it is the last.
 */
export function preventRecycling({ buffer }: Uint8Array): void {
  recyclers.delete(buffer);
}

/**
 * Releases a buffer to the callback of {@link recycleOnRelease}, and ignores all other buffers. Only the last
 * user of the bytes may call this.
 */
export function releaseBuffer({ buffer }: Uint8Array): void {
  const recycle = recyclers.get(buffer);
  if (recycle === undefined) return;
  recyclers.delete(buffer);
  recycle(buffer as ArrayBuffer);
}

/**
 * Returns a callback for a socket's write that releases the buffer of `bytes`. It doesn't do so after an
 * error, because the socket may still read the buffer then.
 */
export function releaseWhenSent(bytes: Uint8Array): (error?: Error | null) => void {
  return (error) => void (error == null && releaseBuffer(bytes));
}
