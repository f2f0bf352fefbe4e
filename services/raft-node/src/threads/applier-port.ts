import type { Term } from "@quorate/raft";
import {
  packEntries,
  unpackEntries,
  type PackedEntries,
  packLeases,
  unpackLeases,
  type PackedLeases,
} from "./packing";
import type { Posted } from "./thread-ref";
import type { ApplierMessage, ApplierReport, PendingAnswer } from "../messages/applier-messages";

/** Messages that are posted to the applier thread. Entries are packed. */
export type PostedApplierMessage =
  | {
      readonly kind: "apply";
      readonly raftTerm: Term;
      readonly answered: readonly PendingAnswer[];
      readonly packed: PackedEntries;
    }
  | Exclude<ApplierMessage, { kind: "apply" }>;

export type PostedReport =
  | Exclude<ApplierReport, { kind: "lease-list" | "together" }>
  | { readonly kind: "together"; readonly reports: readonly PostedReport[] }
  | { readonly kind: "lease-list"; readonly term: Term; readonly packed: PackedLeases };

export function packApplierMessage(message: ApplierMessage): Posted<PostedApplierMessage> {
  switch (message.kind) {
    case "apply": {
      const packed = packEntries(message.entries);
      const { raftTerm, answered } = message;
      return { value: { kind: "apply", raftTerm, answered, packed }, transfer: [packed.data.buffer] };
    }

    case "memory":
      return { value: message, transfer: [message.memory] };
    case "history":
      // The request has a buffer of its own, which moves to the other thread.
      return { value: message, transfer: [message.request.buffer as ArrayBuffer] };

    case "snapshot-write":
      return { value: message, transfer: [message.chunk.buffer as ArrayBuffer] };
    default: // a read is copied too, because the reader thread may need its request
      return { value: message, transfer: [] };
  }
}

export function unpackApplierMessage(posted: PostedApplierMessage): ApplierMessage {
  if (posted.kind !== "apply") return posted;
  const { raftTerm, answered, packed } = posted;
  return { kind: "apply", raftTerm, answered, entries: unpackEntries(packed) };
}

/** Answers move to the other thread. They have buffers of their own, because a view into a larger buffer would copy all of it. */
export function packApplierReport(report: ApplierReport): Posted<PostedReport> {
  switch (report.kind) {
    case "together": {
      const packed = report.reports.map(packApplierReport);
      return {
        value: { kind: "together", reports: packed.map(({ value }) => value) },
        transfer: packed.flatMap(({ transfer }) => transfer),
      };
    }
    case "answers": {
      const answers = report.answers.map((answer) => ({ ...answer, bytes: ownBuffer(answer.bytes) }));
      return {
        value: { kind: "answers", answers },
        transfer: answers.map(({ bytes }) => bytes.buffer),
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

export function unpackApplierReport(posted: PostedReport): ApplierReport {
  if (posted.kind === "together")
    return { kind: "together", reports: posted.reports.map(unpackApplierReport) };
  if (posted.kind !== "lease-list") return posted;
  return { kind: "lease-list", term: posted.term, leases: unpackLeases(posted.packed) };
}

/** Returns the bytes in a buffer of exactly their size. Copies them only if needed. */
function ownBuffer(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const { buffer } = bytes;
  if (buffer instanceof ArrayBuffer && buffer.byteLength === bytes.byteLength) {
    return bytes as Uint8Array<ArrayBuffer>;
  }
  return new Uint8Array(bytes);
}
