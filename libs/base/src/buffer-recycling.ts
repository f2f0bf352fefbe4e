type RecycleCallback = (memory: ArrayBuffer) => void;

const recycleCallbacksByBuffer = new WeakMap<ArrayBufferLike, RecycleCallback>();

/**
 * Registers a callback that recycles the buffer of `bytes` when its last user releases it. Allocating a new
 * buffer for each large response costs more: the system must zero it, and V8 collects garbage more often.
 *
 * @param recycle Called at most once. It is not called if the buffer is never released, which does no harm.
 */
export function recycleOnRelease(bytes: Uint8Array, recycle: RecycleCallback): void {
  recycleCallbacksByBuffer.set(bytes.buffer, recycle);
}

/**
 * Prevents a buffer from being recycled. Call this when several users share the buffer, and none of them
 * knows whether it is the last user.
 */
export function preventRecycling({ buffer }: Uint8Array): void {
  recycleCallbacksByBuffer.delete(buffer);
}

/**
 * Releases a buffer to the callback of {@link recycleOnRelease}, and ignores all other buffers. Only the last
 * user of the bytes may call this.
 */
export function releaseBuffer({ buffer }: Uint8Array): void {
  const recycle = recycleCallbacksByBuffer.get(buffer);
  if (recycle === undefined) return;
  recycleCallbacksByBuffer.delete(buffer);
  recycle(buffer as ArrayBuffer);
}

/**
 * Returns a callback for `socket.write` that releases the buffer of `bytes`. After a write error the buffer
 * is not released, because the socket may still read it.
 */
export function releaseWhenSent(bytes: Uint8Array): (error?: Error | null) => void {
  return (error) => void (error == null && releaseBuffer(bytes));
}
