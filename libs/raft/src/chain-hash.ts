import { crc32, writeUint64 } from "@quorate/base";
import type { Entry, EntryType } from "./types";

/** Returns the chain hash of `entry`, given the hash of all entries before it. Pure; 32 bits unsigned. */
export type ChainHash = (previousChain: number, entry: Omit<Entry, "chain">) => number;

const TYPE_CODES: Readonly<Record<EntryType, number>> = { empty: 0, command: 1, configuration: 2 };

// Reused by every call: one buffer per entry would double the allocations of an append.
const entryHeaderBuffer = new Uint8Array(17);

/**
 * CRC-32 over term, index, type and data, seeded with the previous hash. It detects corruption and bugs, not
 * forgery.
 */
export const crcChainHash: ChainHash = (previousChain, entry) => {
  writeUint64(entryHeaderBuffer, 0, entry.term);
  writeUint64(entryHeaderBuffer, 8, entry.index);
  entryHeaderBuffer[16] = TYPE_CODES[entry.type];
  return crc32(entry.data, crc32(entryHeaderBuffer, previousChain));
};
