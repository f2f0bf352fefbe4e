/** An id of the client library. Its last digit is the number of bits in the size of the payload. */
const SIZED_ID = /^\d{16}-[0-9a-z]{14}-[0-9a-z]{8}([0-9a-z])(?:~|$)/;

/**
 * Returns an upper bound for the size of a job's payload, if its id tells one. It is at most twice that size.
 */
export function estimatePayloadBytes(id: string): number | undefined {
  const digit = SIZED_ID.exec(id)?.[1];
  return digit === undefined ? undefined : 2 ** parseInt(digit, 36);
}
