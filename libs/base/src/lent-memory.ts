type TakeBack = (memory: ArrayBuffer) => void;

const lenders = new WeakMap<ArrayBufferLike, TakeBack>();

/**
 * Notes who can use the memory of `bytes` again. New memory for each large response costs more: the system must clear it, and V8 collects
 * garbage more often.
 *
 * @param takeBack Called at most once. It is not called if the memory is never returned, which does no harm.
 */
export function lendMemory(bytes: Uint8Array, takeBack: TakeBack): void {
  lenders.set(bytes.buffer, takeBack);
}

/** Keeps lent memory from being returned, because it gets several users and none of them knows whether it is the last. */
export function keepMemory({ buffer }: Uint8Array): void {
  lenders.delete(buffer);
}

/** Returns lent memory. Only the last user of `bytes` may call this. Ignores all other memory. */
export function returnMemory({ buffer }: Uint8Array): void {
  const takeBack = lenders.get(buffer);
  if (takeBack === undefined) return;
  lenders.delete(buffer);
  takeBack(buffer as ArrayBuffer);
}

/** Returns a callback for a socket's write that returns the lent memory of `bytes`. After an error, the socket may still read that memory. */
export function returnWhenSent(bytes: Uint8Array): (error?: Error | null) => void {
  return (error) => void (error == null && returnMemory(bytes));
}
