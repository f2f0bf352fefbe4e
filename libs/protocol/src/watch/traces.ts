// The trace context of a sampled write travels with the write's log entry to every member, and with the
// write's revision to the watchers.
import { concatBytes } from "@quorate/base";
import { Reader } from "protobufjs/minimal";
import { tryDecode } from "../encoding/errors";
import { saturatingNumber, type WireInt64 } from "../encoding/int64";
import { BYTES, decodeMessage, quorate, tag, VARINT } from "../encoding/messages";

export interface CommandTrace {
  /** The index of the command in its batch. */
  readonly position: number;
  readonly traceparent: string;
}

/** W3C trace contexts of writes, keyed by the revision that each write created. */
export type RevisionTraces = ReadonlyMap<number, string>;

/**
 * Returns the payload of a log entry: the trace contexts, followed by the encoded command batch. The traces
 * come first, so that the first byte shows whether there are any.
 */
export function withTraces(batch: Uint8Array, traces: readonly CommandTrace[]): Uint8Array {
  return concatBytes([quorate.internal.v1.EntryTraces.encode({ traces: [...traces] }).finish(), batch]);
}

/** Returns the traces in the payload of a command entry. */
export function tracesOfEntry(payload: Uint8Array): readonly CommandTrace[] | undefined {
  if (payload[0] !== tag(2, BYTES)) return undefined;
  const entry = tryDecode(
    (bytes) => decodeMessage("EntryTraces", quorate.internal.v1.EntryTraces, bytes),
    payload,
  );
  return entry && commandTracesFromWire(entry.traces);
}

export function commandTracesFromWire(
  traces: readonly quorate.internal.v1.CommandTrace.$Properties[],
): CommandTrace[] {
  return traces.map(({ position, traceparent }) => ({
    position: position ?? 0,
    traceparent: traceparent ?? "",
  }));
}

/** Encodes each trace as a RevisionTrace. */
export function encodeRevisionTraces(traces: RevisionTraces | undefined): readonly Uint8Array[] {
  if (traces === undefined) return NO_ENCODED_TRACES;
  return Array.from(traces, ([revision, traceparent]) =>
    quorate.api.v1.RevisionTrace.encode({ revision, traceparent }).finish(),
  );
}

const NO_ENCODED_TRACES: readonly Uint8Array[] = [];

export function revisionTracesFromWire(
  traces: readonly quorate.api.v1.RevisionTrace.$Properties[],
): RevisionTraces {
  return new Map(
    traces.map(({ revision, traceparent }) => [saturatingNumber(revision ?? 0), traceparent ?? ""]),
  );
}

/** Reads only `kv.mod_revision` of an encoded mvccpb.Event. */
export function revisionOfEvent(event: Uint8Array): number {
  const reader = Reader.create(event);
  const skipToTag = (wantedTag: number): boolean => {
    while (reader.pos < reader.len) {
      const fieldTag = reader.uint32();
      if (fieldTag === wantedTag) return true;
      reader.skipType(fieldTag & 7);
    }
    return false;
  };
  if (!skipToTag(tag(2, BYTES))) return 0;
  reader.uint32(); // the length of kv
  return skipToTag(tag(3, VARINT)) ? saturatingNumber(reader.int64() as WireInt64) : 0;
}
