import { ByteArena, decodeUtf8, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type {
  EntryResponse,
  ApplierMessage,
  ApplierReport,
  ApplyMessage,
  PendingResponse,
} from "../messages/applier-messages";
import type { ReaderMessage, ReaderReport } from "../responses/reader-actor";
import type { ChannelCodec, Packed } from "./thread-channel";
import { packLeases, readEntries, unpackLeases, writeEntries, type PackedLeases } from "./packing";
import type { RecordReader, RecordWriter } from "./records";

type Report<Kind> = Extract<ApplierReport, { kind: Kind }>;
type PackedReport =
  | Exclude<ApplierReport, { kind: "lease-list" }>
  | { readonly kind: "lease-list"; readonly term: Term; readonly packed: PackedLeases };

/** The type tags of the records. The tag is the first number of a record. */
const APPLY = 0;
const READ = 1;
const APPLIED = 2;
const RESPONSES = 3;
const READ_RESPONSE = 4;
const FEED = 5;
/**
 * Larger responses and events move to the other thread with their buffers, which costs less than copying
 * them.
 */
const COPIED_BYTES_MAX = 16 * 1024;
const EMPTY: readonly never[] = [];

const MESSAGE_CODEC: ChannelCodec<ApplierMessage> = {
  write(message, record) {
    if (message.kind === "apply") writeApply(message, record);
    else if (message.kind === "read") {
      record.number(READ);
      record.number(message.id);
      record.number(message.minIndex);
      record.number(message.raftTerm);
      record.bytes(message.request);
    } else return false;
    return true;
  },
  read: (record) =>
    record.number() === APPLY
      ? readApply(record)
      : {
          kind: "read",
          id: record.number(),
          minIndex: record.number() as LogIndex,
          raftTerm: record.number() as Term,
          request: record.bytes(),
        },
  pack(message) {
    switch (message.kind) {
      case "memory":
        return { value: message, transfer: [message.memory] };
      case "history": // the request has a buffer of its own
        return { value: message, transfer: [message.request.buffer as ArrayBuffer] };
      case "snapshot-write":
        return { value: message, transfer: [message.chunk.buffer as ArrayBuffer] };
      default:
        return { value: message, transfer: [] };
    }
  },
  unpack: (message) => message,
};

const REPORT_CODEC: ChannelCodec<ApplierReport> = {
  write(report, record) {
    switch (report.kind) {
      case "applied":
        return writeApplied(report, record);
      case "answers":
        return writeResponses(report.responses, record);
      case "read-answer":
        return writeReadResponse(report, record);
      case "feed":
        return writeFeed(report, record);
      default:
        return false;
    }
  },
  read(record) {
    switch (record.number()) {
      case APPLIED:
        return readApplied(record);
      case RESPONSES:
        return readResponses(record);
      case READ_RESPONSE:
        return { kind: "read-answer", id: record.number(), index: record.number(), bytes: record.bytes() };
      default:
        return readFeed(record);
    }
  },
  pack: packReport,
  unpack: (packed: PackedReport) =>
    packed.kind === "lease-list"
      ? { kind: "lease-list", term: packed.term, leases: unpackLeases(packed.packed) }
      : packed,
};

export const APPLIER_CODECS = { messages: MESSAGE_CODEC, reports: REPORT_CODEC };

/** The reader gets only reads, and sends only their responses. */
export const READER_CODECS = APPLIER_CODECS as {
  readonly messages: ChannelCodec<ReaderMessage>;
  readonly reports: ChannelCodec<ReaderReport>;
};

function writeApply({ raftTerm, awaited: responded, entries }: ApplyMessage, record: RecordWriter): void {
  record.number(APPLY);
  record.number(raftTerm);
  record.number(responded.length);
  for (const { index, answerAs, leavesUnread } of responded) {
    record.number(index);
    record.id(answerAs);
    record.number(leavesUnread === true ? 1 : 0);
  }
  writeEntries(entries, record);
}

function readApply(record: RecordReader): ApplyMessage {
  const raftTerm = record.number() as Term;
  const responded: PendingResponse[] = [];
  for (let left = record.number(); left > 0; left -= 1)
    responded.push({
      index: record.number() as LogIndex,
      answerAs: record.id() as MemberId | undefined,
      leavesUnread: record.number() === 1 || undefined,
    });
  return { kind: "apply", raftTerm, entries: readEntries(record), awaited: responded };
}

/**
 * Writes an "applied" report as a record. Returns false, so that it is cloned instead, if it has leases,
 * alarms, members or quotas that are being counted.
 */
function writeApplied(report: Report<"applied">, record: RecordWriter): boolean {
  const { position, condition, effectHashes } = report;
  if (report.leases.length > 0 || condition.alarms.length > 0 || report.membership !== undefined)
    return false;
  if (condition.isCountingQuotas === true) return false;
  record.number(APPLIED);
  record.number(effectHashes.length);
  for (const hash of effectHashes) record.number(hash);
  record.number(position.index);
  record.number(position.term);
  record.number(position.revision);
  record.number(position.compactRevision);
  record.number(position.effectHash);
  record.number(report.databaseBytes);
  record.number(condition.storedBytes);
  record.number(Number(condition.isAuthEnabled));
  record.number(condition.authVersion);
  record.number(condition.reliefRevision ?? 0);
  record.number(Number(report.isSyncing));
  return true;
}

function readApplied(record: RecordReader): ApplierReport {
  const effectHashes: number[] = [];
  for (let left = record.number(); left > 0; left -= 1) effectHashes.push(record.number());
  return {
    kind: "applied",
    position: {
      index: record.number(),
      term: record.number(),
      revision: record.number() as Revision,
      compactRevision: record.number() as Revision,
      effectHash: record.number(),
    },
    databaseBytes: record.number(),
    condition: {
      storedBytes: record.number(),
      alarms: EMPTY,
      isAuthEnabled: record.number() === 1,
      authVersion: record.number(),
      ...optionalRelief(record.number() as Revision),
    },
    leases: EMPTY,
    effectHashes,
    isSyncing: record.number() === 1,
  };
}

function optionalRelief(reliefRevision: Revision): { readonly reliefRevision: Revision } | undefined {
  return reliefRevision === 0 ? undefined : { reliefRevision };
}

function writeResponses(responses: readonly EntryResponse[], record: RecordWriter): boolean {
  for (const { bytes } of responses) if (bytes.length > COPIED_BYTES_MAX) return false;
  record.number(RESPONSES);
  record.number(responses.length);
  for (const { index, term, bytes } of responses) {
    record.number(index);
    record.number(term);
    record.bytes(bytes);
  }
  return true;
}

function readResponses(record: RecordReader): ApplierReport {
  const responses: EntryResponse[] = [];
  for (let left = record.number(); left > 0; left -= 1)
    responses.push({
      index: record.number() as LogIndex,
      term: record.number() as Term,
      bytes: record.bytes(),
    });
  return { kind: "answers", responses };
}

function writeReadResponse({ id, index, bytes }: Report<"read-answer">, record: RecordWriter): boolean {
  if (bytes.length > COPIED_BYTES_MAX) return false;
  record.number(READ_RESPONSE);
  record.number(id);
  record.number(index);
  record.bytes(bytes);
  return true;
}

function writeFeed({ span, batch, withoutPrevious, traces }: Report<"feed">, record: RecordWriter): boolean {
  if ((batch?.length ?? 0) > COPIED_BYTES_MAX) return false;
  record.number(FEED);
  record.number(span.prevRevision);
  record.number(span.revision);
  record.number(span.compactRevision);
  record.number(span.term);
  record.number(span.authVersion);
  record.number(Number(withoutPrevious));
  record.number(traces?.size ?? 0);
  traces?.forEach((traceparent, revision) => {
    record.number(revision);
    record.bytes(utf8(traceparent));
  });
  record.number(Number(batch !== undefined));
  if (batch !== undefined) record.bytes(batch);
  return true;
}

/**
 * The memory for feed batches. Nothing else is stored here, so that the events in a fan-out's window keep no
 * responses in memory.
 */
const eventMemory = new ByteArena();

function readFeed(record: RecordReader): ApplierReport {
  const span = {
    prevRevision: record.number() as Revision,
    revision: record.number() as Revision,
    compactRevision: record.number() as Revision,
    term: record.number() as Term,
    authVersion: record.number(),
  };
  const withoutPrevious = record.number() === 1;
  let traces: Map<number, string> | undefined;
  for (let left = record.number(); left > 0; left -= 1)
    (traces ??= new Map()).set(record.number(), decodeUtf8(record.bytes()));
  const batch = record.number() === 1 ? record.bytes(eventMemory) : undefined;
  return { kind: "feed", span, batch, withoutPrevious, ...(traces !== undefined && { traces }) };
}

/**
 * Prepares a report for `postMessage`. Responses are transferred to the other thread. They get buffers of
 * their own, because a view into a larger buffer would copy all of it.
 */
function packReport(report: ApplierReport): Packed {
  switch (report.kind) {
    case "answers": {
      const responses = report.responses.map((response) => ({
        ...response,
        bytes: ownBuffer(response.bytes),
      }));
      return {
        value: { kind: "answers", responses },
        transfer: responses.map(({ bytes }) => bytes.buffer),
      };
    }
    case "lease-list": {
      const packed = packLeases(report.leases);
      const transfer = [packed.ids.buffer, packed.numbers.buffer];
      return { value: { kind: "lease-list", term: report.term, packed }, transfer };
    }
    case "lease-keys": {
      const bytes = ownBuffer(report.keys.bytes);
      return { value: { ...report, keys: { ...report.keys, bytes } }, transfer: [bytes.buffer] };
    }
    case "answer-parts": {
      const parts = report.parts.map(ownBuffer);
      return { value: { ...report, parts }, transfer: parts.map(({ buffer }) => buffer) };
    }
    case "read-answer":
      return { value: report, transfer: [report.bytes.buffer as ArrayBuffer] };
    case "history-answer":
    case "maintenance-answer": {
      const bytes = ownBuffer(report.bytes);
      return { value: { kind: report.kind, id: report.id, bytes }, transfer: [bytes.buffer] };
    }
    case "feed": {
      if (report.batch === undefined) return { value: report, transfer: [] };
      const batch = ownBuffer(report.batch);
      return { value: { ...report, batch }, transfer: [batch.buffer] };
    }
    default: // a chunk is copied too, because its view keeps it for a repeated request
      return { value: report, transfer: [] };
  }
}

/** Returns the bytes in a buffer of exactly their size. Copies them only if needed. */
function ownBuffer(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const { buffer } = bytes;
  if (buffer instanceof ArrayBuffer && buffer.byteLength === bytes.byteLength) {
    return bytes as Uint8Array<ArrayBuffer>;
  }
  return new Uint8Array(bytes);
}
