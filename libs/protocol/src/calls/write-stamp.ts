/**
 * Fences the writes that a client has given up, so that they can't undo its later ones.
 *
 * A write without a response may still wait in a paused gateway, and reach the leader at any later time. So a client numbers its messages of
 * writes, and each of them tells the highest number that it has given up. The leader remembers that number, and refuses all up to it.
 *
 * Only the leader remembers, and only in memory. Replicating the numbers would cost every write, and they could never be deleted. Instead
 * each message names the *epoch* of that memory, and is valid only in it. A new leader begins a new epoch, and so does a leader whose memory
 * is full. A client learns the epoch from a refusal, and sends again only those writes that it still waits for.
 */

export interface WriteStamp {
  /** A random number below 2^53 that identifies the client. */
  readonly client: number;
  /** The number of this message, from 1. */
  readonly sequence: number;
  /** The highest number of a message with a write whose outcome is unknown, or 0. */
  readonly givenUp: number;
  /** True if the message has several writes of one key, which must keep their order. */
  readonly repeatsKeys: boolean;
  /** From the last refusal. It means nothing to the client. */
  readonly epoch: string;
}

export const WRITE_STAMP_HEADER = "Quorate-Write";
/** No leader has it, so a client's first write is refused with the right one. */
export const NO_EPOCH = "0";

const STAMP = /^(\d{1,16}) (\d{1,15}) (\d{1,15}) ([01]) ([\d.]{1,40})$/;

export function writeStampText({ client, sequence, givenUp, repeatsKeys, epoch }: WriteStamp): string {
  return `${client} ${sequence} ${givenUp} ${repeatsKeys ? 1 : 0} ${epoch}`;
}

/** @returns `undefined` if the text is no stamp. */
export function writeStampOf(text: string): WriteStamp | undefined {
  const fields = STAMP.exec(text);
  if (fields === null) return undefined;
  const [, client, sequence, givenUp, repeatsKeys, epoch] = fields;
  if (!Number.isSafeInteger(Number(client))) return undefined;
  return {
    client: Number(client),
    sequence: Number(sequence),
    givenUp: Number(givenUp),
    repeatsKeys: repeatsKeys === "1",
    epoch: epoch!,
  };
}

/** Returns the fields of the failure `stale-write`. */
export function epochDetails(epoch: string): string {
  return JSON.stringify({ epoch });
}

export function epochIn(details: string): string {
  return (JSON.parse(details) as { readonly epoch: string }).epoch;
}
