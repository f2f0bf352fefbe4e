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

type ApplierReportOfKind<Kind> = Extract<ApplierReport, { kind: Kind }>;
/** An applier report in the form in which it is cloned to the main thread. */
type PackedReport =
  | Exclude<ApplierReport, { kind: "lease-list" }>
  | { readonly kind: "lease-list"; readonly term: Term; readonly packed: PackedLeases };

/**
 * The type tags of the messages that are encoded in shared memory. The tag is the first number of a message's
 * record.
 */
const TAG_APPLY = 0;
const TAG_READ = 1;
const TAG_APPLIED = 2;
const TAG_RESPONSES = 3;
const TAG_READ_RESPONSE = 4;
const TAG_FEED = 5;
/**
 * The maximum size of a response or event batch that is copied into shared memory. For larger ones,
 * transferring the buffer to the other thread is cheaper.
 */
const COPIED_BYTES_MAX = 16 * 1024;
const EMPTY_LIST: readonly never[] = [];

const MESSAGE_CODEC: ChannelCodec<ApplierMessage> = {
  write(message, record) {
    if (message.kind === "apply") writeApply(message, record);
    else if (message.kind === "read") {
      record.number(TAG_READ);
      record.number(message.id);
      record.number(message.minIndex);
      record.number(message.raftTerm);
      record.bytes(message.request);
    } else return false;
    return true;
  },
  read: (record) =>
    record.number() === TAG_APPLY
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
      case "history": // transferred without a copy, because the buffer holds only this request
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
      case TAG_APPLIED:
        return readApplied(record);
      case TAG_RESPONSES:
        return readResponses(record);
      case TAG_READ_RESPONSE:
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

/** The reader thread uses the applier's codecs. It receives only reads, and sends only their responses. */
export const READER_CODECS = APPLIER_CODECS as {
  readonly messages: ChannelCodec<ReaderMessage>;
  readonly reports: ChannelCodec<ReaderReport>;
};

function writeApply(
  { raftTerm, awaited: awaitedResponses, entries }: ApplyMessage,
  record: RecordWriter,
): void {
  record.number(TAG_APPLY);
  record.number(raftTerm);
  record.number(awaitedResponses.length);
  for (const { index, answerAs, leavesUnread } of awaitedResponses) {
    record.number(index);
    record.id(answerAs);
    record.number(leavesUnread === true ? 1 : 0);
  }
  writeEntries(entries, record);
}

function readApply(record: RecordReader): ApplyMessage {
  const raftTerm = record.number() as Term;
  const awaitedResponses: PendingResponse[] = [];
  for (let remaining = record.number(); remaining > 0; remaining -= 1)
    awaitedResponses.push({
      index: record.number() as LogIndex,
      answerAs: record.id() as MemberId | undefined,
      leavesUnread: record.number() === 1 || undefined,
    });
  return { kind: "apply", raftTerm, entries: readEntries(record), awaited: awaitedResponses };
}

/**
 * Encodes an "applied" report into shared memory. Returns false for the rare reports that have leases,
 * alarms, a membership change or a quota count in progress. Those are sent by structured clone instead.
 */
function writeApplied(report: ApplierReportOfKind<"applied">, record: RecordWriter): boolean {
  const { position, condition, effectHashes } = report;
  if (report.leases.length > 0 || condition.alarms.length > 0 || report.membership !== undefined)
    return false;
  if (condition.isCountingQuotas === true) return false;
  record.number(TAG_APPLIED);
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
  for (let remaining = record.number(); remaining > 0; remaining -= 1) effectHashes.push(record.number());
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
      alarms: EMPTY_LIST,
      isAuthEnabled: record.number() === 1,
      authVersion: record.number(),
      ...toReliefRevisionField(record.number() as Revision),
    },
    leases: EMPTY_LIST,
    effectHashes,
    isSyncing: record.number() === 1,
  };
}

function toReliefRevisionField(reliefRevision: Revision): { readonly reliefRevision: Revision } | undefined {
  return reliefRevision === 0 ? undefined : { reliefRevision };
}

function writeResponses(responses: readonly EntryResponse[], record: RecordWriter): boolean {
  for (const { bytes } of responses) if (bytes.length > COPIED_BYTES_MAX) return false;
  record.number(TAG_RESPONSES);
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
  for (let remaining = record.number(); remaining > 0; remaining -= 1)
    responses.push({
      index: record.number() as LogIndex,
      term: record.number() as Term,
      bytes: record.bytes(),
    });
  return { kind: "answers", responses };
}

function writeReadResponse(
  { id, index, bytes }: ApplierReportOfKind<"read-answer">,
  record: RecordWriter,
): boolean {
  if (bytes.length > COPIED_BYTES_MAX) return false;
  record.number(TAG_READ_RESPONSE);
  record.number(id);
  record.number(index);
  record.bytes(bytes);
  return true;
}

function writeFeed(
  { span, batch, withoutPrevious, traces }: ApplierReportOfKind<"feed">,
  record: RecordWriter,
): boolean {
  if ((batch?.length ?? 0) > COPIED_BYTES_MAX) return false;
  record.number(TAG_FEED);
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
 * The allocator for batches of watch events only. It cuts small arrays out of larger buffers. A fan-out
 * caches recent events, which keeps their whole buffer alive. Responses in that buffer could then not be
 * garbage collected.
 */
const watchEventArena = new ByteArena();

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
  for (let remaining = record.number(); remaining > 0; remaining -= 1)
    (traces ??= new Map()).set(record.number(), decodeUtf8(record.bytes()));
  const batch = record.number() === 1 ? record.bytes(watchEventArena) : undefined;
  return { kind: "feed", span, batch, withoutPrevious, ...(traces !== undefined && { traces }) };
}

/**
 * Prepares a report for `postMessage`. Each response gets a buffer of its own, which is transferred to the
 * other thread. Posting a view into a larger buffer would copy that whole buffer.
 */
function packReport(report: ApplierReport): Packed {
  switch (report.kind) {
    case "answers": {
      const responses = report.responses.map((response) => ({
        ...response,
        bytes: toExactSizeBuffer(response.bytes),
      }));
      return {
        value: { kind: "answers", responses },
        transfer: responses.map(({ bytes }) => bytes.buffer),
      };
    }
    case "lease-list": {
      const packed = packLeases(report.leases);
      const transferredBuffers = [packed.ids.buffer, packed.numbers.buffer];
      return { value: { kind: "lease-list", term: report.term, packed }, transfer: transferredBuffers };
    }
    case "lease-keys": {
      const bytes = toExactSizeBuffer(report.keys.bytes);
      return { value: { ...report, keys: { ...report.keys, bytes } }, transfer: [bytes.buffer] };
    }
    case "answer-parts": {
      const parts = report.parts.map(toExactSizeBuffer);
      return { value: { ...report, parts }, transfer: parts.map(({ buffer }) => buffer) };
    }
    case "read-answer":
      return { value: report, transfer: [report.bytes.buffer as ArrayBuffer] };
    case "history-answer":
    case "maintenance-answer": {
      const bytes = toExactSizeBuffer(report.bytes);
      return { value: { kind: report.kind, id: report.id, bytes }, transfer: [bytes.buffer] };
    }
    case "feed": {
      if (report.batch === undefined) return { value: report, transfer: [] };
      const batch = toExactSizeBuffer(report.batch);
      return { value: { ...report, batch }, transfer: [batch.buffer] };
    }
    default: // a snapshot chunk is copied, because the snapshot view keeps it in case it is requested again
      return { value: report, transfer: [] };
  }
}

/** Returns the bytes in a buffer of exactly their size. Copies them only if needed. */
function toExactSizeBuffer(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const { buffer } = bytes;
  if (buffer instanceof ArrayBuffer && buffer.byteLength === bytes.byteLength) {
    return bytes as Uint8Array<ArrayBuffer>;
  }
  return new Uint8Array(bytes);
}
