import type { HardState, LogIndex, MemberId, Term } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import type { WalCorruption } from "@quorate/storage-rocksdb";
import type { LogWriterBegun, LogWriterMessage, LogWriterReport } from "../messages/log-writer-messages";
import type { AnchorLookup } from "../log/log-end";
import type { ChannelCodec } from "./thread-channel";
import { readEntries, writeEntries } from "./packing";
import type { RecordReader } from "./records";

/**
 * The contents of the log when it was opened. The log writer writes nothing until it receives the "begin"
 * message.
 */
export interface OpenedLog {
  /** The log's identity, hard state and newest entries. */
  readonly start: LogStart;
  readonly anchor: AnchorLookup;
  /** The corrupt places that were found in RocksDB's write-ahead log. */
  readonly corruptWal: readonly WalCorruption[];
}

/**
 * The codec for messages to the log writer. Log writes are encoded in shared memory, except for the rare
 * write that restarts the log after a snapshot.
 */
const MESSAGE_CODEC: ChannelCodec<LogWriterMessage> = {
  // The log writer has written and synced the entries by the end of its turn, so their bytes can be freed
  // then.
  isBorrowed: true,
  write(message, record) {
    if (message.kind !== "write" || message.write.restart !== undefined) return false;
    const { truncateFrom, hardState, entries } = message.write;
    record.number(message.id);
    record.optionalNumber(truncateFrom);
    record.optionalNumber(hardState?.term);
    if (hardState !== undefined) {
      record.id(hardState.vote);
      record.number(hardState.commit);
    }
    writeEntries(entries, record);
    return true;
  },
  read: (record) => ({
    kind: "write",
    id: record.number(),
    write: {
      restart: undefined,
      truncateFrom: record.optionalNumber() as LogIndex | undefined,
      hardState: readHardState(record),
      entries: readEntries(record),
    },
  }),
  pack: (message) => ({ value: message, transfer: [] }),
  unpack: (message) => message,
};

/** The type tags of the log writer's reports in shared memory. */
const TAG_PERSISTED = 0;
const TAG_FETCHED = 1;

const REPORT_CODEC: ChannelCodec<LogWriterReport | LogWriterBegun> = {
  write(report, record) {
    if (report.kind === "persisted") {
      record.number(TAG_PERSISTED);
      record.number(report.id);
    } else if (report.kind === "fetched") {
      record.number(TAG_FETCHED);
      record.number(report.from);
      writeEntries(report.entries, record);
    } else return false;
    return true;
  },
  read: (record) =>
    record.number() === TAG_PERSISTED
      ? { kind: "persisted", id: record.number() }
      : { kind: "fetched", from: record.number() as LogIndex, entries: readEntries(record) },
  pack: (report) => ({ value: report, transfer: [] }),
  unpack: (report) => report,
};

export const LOG_WRITER_CODECS = { messages: MESSAGE_CODEC, reports: REPORT_CODEC };

function readHardState(record: RecordReader): HardState | undefined {
  const term = record.optionalNumber() as Term | undefined;
  if (term === undefined) return undefined;
  return { term, vote: record.id() as MemberId | undefined, commit: record.number() as LogIndex };
}
