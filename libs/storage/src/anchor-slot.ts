import { crc32c, readUint32, readUint64, decodeUtf8, utf8, writeUint32, writeUint64 } from "@quorate/base";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { AnchorRecord } from "./anchor";

/**
 * The size of each of the anchor file's two slots. It is the block size of most disks, so a torn write to one
 * slot can't corrupt the other.
 */
export const ANCHOR_SLOT_BYTES = 4096;

/**
 * The format version of a slot in the anchor file, which records term, vote and log end. Numbers are big
 * endian, as in the rows of the log.
 *
 * ```text
 *   0  magic (8)        8  format (4)        12  flags (4): 1 there is a vote, 2 there is a chain hash
 *   16 sequence (8)     24 cluster (8)       32  member (8)         40 incarnation (8)
 *   48 term (8)         56 vote (8)          64  last term (8)      72 last index (8)       80 chain (8)
 *   zeros                                                           4092 crc32c of all before (4)
 * ```
 */
export const ANCHOR_FORMAT = 1;
const MAGIC = utf8("QUORANCH");
const FLAG_HAS_VOTE = 1;
const FLAG_HAS_CHAIN_HASH = 2;
const CHECKSUM_OFFSET = ANCHOR_SLOT_BYTES - 4;

export type AnchorSlot =
  /** `sequence` rises with each write, so the newer of two slots has the higher one. */
  | { readonly kind: "record"; readonly sequence: number; readonly record: AnchorRecord }
  | { readonly kind: "empty" }
  | { readonly kind: "damaged" }
  /** A newer version of Quorate wrote the slot. The slot's checksum is valid. */
  | { readonly kind: "newer-format"; readonly format: number };

export function encodeAnchorSlot(sequence: number, record: AnchorRecord): Uint8Array {
  const slot = new Uint8Array(ANCHOR_SLOT_BYTES);
  const view = new DataView(slot.buffer);
  const { vote, chain } = record;
  slot.set(MAGIC);
  writeUint32(slot, 8, ANCHOR_FORMAT);
  writeUint32(
    slot,
    12,
    (vote === undefined ? 0 : FLAG_HAS_VOTE) | (chain === undefined ? 0 : FLAG_HAS_CHAIN_HASH),
  );
  writeUint64(slot, 16, sequence);
  view.setBigUint64(24, record.clusterId);
  view.setBigUint64(32, record.memberId);
  writeUint64(slot, 40, record.incarnation);
  writeUint64(slot, 48, record.term);
  view.setBigUint64(56, vote ?? 0n);
  writeUint64(slot, 64, record.last.term);
  writeUint64(slot, 72, record.last.index);
  writeUint64(slot, 80, chain ?? 0);
  writeUint32(slot, CHECKSUM_OFFSET, crc32c(slot.subarray(0, CHECKSUM_OFFSET)));
  return slot;
}

/**
 * Decodes one of the two slots of the anchor file.
 *
 * @param slot {@link ANCHOR_SLOT_BYTES} bytes, or fewer if the file is shorter.
 */
export function decodeAnchorSlot(slot: Uint8Array): AnchorSlot {
  if (slot.every((byte) => byte === 0)) return { kind: "empty" };
  if (slot.length !== ANCHOR_SLOT_BYTES || decodeUtf8(slot.subarray(0, 8)) !== decodeUtf8(MAGIC))
    return { kind: "damaged" };
  if (readUint32(slot, CHECKSUM_OFFSET) !== crc32c(slot.subarray(0, CHECKSUM_OFFSET)))
    return { kind: "damaged" };
  const format = readUint32(slot, 8);
  if (format > ANCHOR_FORMAT) return { kind: "newer-format", format };
  const view = new DataView(slot.buffer, slot.byteOffset, slot.byteLength);
  const flags = readUint32(slot, 12);
  const record: AnchorRecord = {
    clusterId: view.getBigUint64(24),
    memberId: view.getBigUint64(32) as MemberId,
    incarnation: readUint64(slot, 40),
    term: readUint64(slot, 48) as Term,
    vote: (flags & FLAG_HAS_VOTE) === 0 ? undefined : (view.getBigUint64(56) as MemberId),
    last: { term: readUint64(slot, 64) as Term, index: readUint64(slot, 72) as LogIndex },
    chain: (flags & FLAG_HAS_CHAIN_HASH) === 0 ? undefined : readUint64(slot, 80),
  };
  return { kind: "record", sequence: readUint64(slot, 16), record };
}
