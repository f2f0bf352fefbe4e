/**
 * The sequence data that a client sends with each message of writes. They keep a write that the client has
 * abandoned from being applied late, and overwriting the client's later writes.
 *
 * A write without a response may still wait in a paused gateway, and reach the leader at any later time. So a
 * client gives each message of writes a sequence number. Each message also carries the highest number that
 * the client has abandoned. The leader remembers that number, and rejects all messages up to it.
 *
 * Only the leader keeps this table of numbers, and only in memory. Replicating the numbers would slow every
 * write, and they could never be deleted. Instead, the table has an id, its *epoch*, and a message is valid
 * only if it names the current epoch. A new leader starts a new epoch, and so does a leader whose table is
 * full. A client learns the epoch from a rejection, and resends only those writes that it still waits for.
 */

export interface WriteSequence {
  /** A random number below 2^53 that identifies the client. */
  readonly client: number;
  /** The number of this message, from 1. */
  readonly sequence: number;
  /**
   * The highest sequence number of a message that the client has given up on without learning the outcome of
   * its writes, or 0.
   */
  readonly highestAbandoned: number;
  /** True if the message has several writes of one key, which must keep their order. */
  readonly repeatsKeys: boolean;
  /**
   * The epoch of the leader's table of sequence numbers, as the last rejection reported it. The value is
   * opaque to the client.
   */
  readonly epoch: string;
}

export const WRITE_SEQUENCE_HEADER = "Quorate-Write";
/**
 * The epoch that a client sends before it knows the leader's epoch. No leader has this epoch, so the client's
 * first write is rejected, and the rejection carries the right epoch.
 */
export const NO_EPOCH = "0";

const HEADER_PATTERN = /^(\d{1,16}) (\d{1,15}) (\d{1,15}) ([01]) ([\d.]{1,40})$/;

export function formatWriteSequence({
  client,
  sequence,
  highestAbandoned,
  repeatsKeys,
  epoch,
}: WriteSequence): string {
  return `${client} ${sequence} ${highestAbandoned} ${repeatsKeys ? 1 : 0} ${epoch}`;
}

/** Parses the value of the `Quorate-Write` header. Returns `undefined` if it is malformed. */
export function parseWriteSequence(text: string): WriteSequence | undefined {
  const fields = HEADER_PATTERN.exec(text);
  if (fields === null) return undefined;
  const [, client, sequence, highestAbandoned, repeatsKeys, epoch] = fields;
  if (!Number.isSafeInteger(Number(client))) return undefined;
  return {
    client: Number(client),
    sequence: Number(sequence),
    highestAbandoned: Number(highestAbandoned),
    repeatsKeys: repeatsKeys === "1",
    epoch: epoch!,
  };
}

/** Encodes the details of the failure `stale-write` as JSON: the leader's current epoch. */
export function epochDetails(epoch: string): string {
  return JSON.stringify({ epoch });
}

export function parseEpochDetails(details: string): string {
  return (JSON.parse(details) as { readonly epoch: string }).epoch;
}
