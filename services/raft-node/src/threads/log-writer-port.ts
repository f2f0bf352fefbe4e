import type { HardState, LogIndex, LogRestart } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import type { WalDamage } from "@quorate/storage-rocksdb";
import type { LogWriterBegun, LogWriterMessage, LogWriterReport } from "../messages/log-writer-messages";
import type { AnchorFindings } from "../log/log-end";
import { packEntries, unpackEntries, type PackedEntries } from "./packing";
import type { Posted } from "./thread-ref";

/** Messages that are posted to the log writer thread. Entries are packed. */
export type PostedLogWriterMessage =
  | {
      readonly kind: "write";
      readonly id: number;
      readonly restart: LogRestart | undefined;
      readonly truncateFrom: LogIndex | undefined;
      readonly hardState: HardState | undefined;
      readonly packed: PackedEntries;
    }
  | Exclude<LogWriterMessage, { kind: "write" }>;

export type PostedLogWriterReport =
  | LogWriterBegun
  | Exclude<LogWriterReport, { kind: "fetched" }>
  | { readonly kind: "fetched"; readonly packed: PackedEntries; readonly from: LogIndex };

/** The contents of the log when it was opened. Nothing is written before a `begin`. */
export interface LogFindings {
  readonly start: LogStart;
  readonly anchor: AnchorFindings;
  readonly damagedWal: readonly WalDamage[];
}

export function packLogWriterMessage(message: LogWriterMessage): Posted<PostedLogWriterMessage> {
  if (message.kind !== "write") return { value: message, transfer: [] };
  const { restart, truncateFrom, hardState, entries } = message.write;
  const packed = packEntries(entries);
  return {
    value: { kind: "write", id: message.id, restart, truncateFrom, hardState, packed },
    transfer: [packed.data.buffer],
  };
}

export function unpackLogWriterMessage(posted: PostedLogWriterMessage): LogWriterMessage {
  if (posted.kind !== "write") return posted;
  const { id, restart, truncateFrom, hardState, packed } = posted;
  return { kind: "write", id, write: { restart, truncateFrom, hardState, entries: unpackEntries(packed) } };
}

export function packLogWriterReport(report: LogWriterReport | LogWriterBegun): Posted<PostedLogWriterReport> {
  if (report.kind !== "fetched") return { value: report, transfer: [] };
  const packed = packEntries(report.entries);
  return { value: { kind: "fetched", from: report.from, packed }, transfer: [packed.data.buffer] };
}

export function unpackLogWriterReport(
  posted: Exclude<PostedLogWriterReport, LogWriterBegun>,
): LogWriterReport {
  if (posted.kind !== "fetched") return posted;
  return { kind: "fetched", from: posted.from, entries: unpackEntries(posted.packed) };
}
