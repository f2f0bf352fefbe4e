/**
 * Matches a job id that the client library has generated. The last base-36 digit of the id is the bit length
 * of the payload's size.
 */
const ID_WITH_PAYLOAD_SIZE = /^\d{16}-[0-9a-z]{14}-[0-9a-z]{8}([0-9a-z])(?:~|$)/;

/**
 * Returns an upper bound for the size of a job's payload, if the job's id encodes the size. The bound is at
 * most twice the real size.
 */
export function estimatePayloadBytes(id: string): number | undefined {
  const sizeDigit = ID_WITH_PAYLOAD_SIZE.exec(id)?.[1];
  return sizeDigit === undefined ? undefined : 2 ** parseInt(sizeDigit, 36);
}
