import { crc32c, EMPTY_BYTES } from "@quorate/base";
import { LENGTH_BYTES, LOG_RECORD_KINDS, type LogRecordKind } from "./log-file";

/** A protobuf field: its number and its value. A numeric value is written as a varint. */
export type MessageField = readonly [number: number, value: number | bigint | Uint8Array];

/**
 * Encodes a protobuf message by hand. The generated code has only decoders, to keep it small, because every
 * member loads it.
 */
export function encodeFields(...fields: readonly MessageField[]): Uint8Array {
  return Buffer.concat(
    fields.flatMap(([number, value]) =>
      typeof value === "object"
        ? [varint(number * 8 + 2), varint(value.length), value]
        : [varint(number * 8), varint(value)],
    ),
  );
}

/** Encodes the records of etcd's log in the frames that `log-file.ts` describes. */
export class LogWriter {
  #checksum = 0;

  /** Returns the two frames with which each file begins. */
  headerFrames(ids: { readonly memberId: bigint; readonly clusterId: bigint }): Uint8Array[] {
    return [
      this.frame("checksum", EMPTY_BYTES),
      this.frame("metadata", encodeFields([1, ids.memberId], [2, ids.clusterId])),
    ];
  }

  frame(kind: LogRecordKind, data: Uint8Array): Uint8Array {
    this.#checksum = crc32c(data, this.#checksum);
    const content: MessageField[] = data.length > 0 ? [[3, data]] : [];
    const record = encodeFields([1, LOG_RECORD_KINDS.indexOf(kind)], [2, this.#checksum], ...content);
    const padding = (8 - (record.length % 8)) % 8;
    const frame = new Uint8Array(LENGTH_BYTES + record.length + padding);
    new DataView(frame.buffer).setUint32(0, record.length, true);
    if (padding > 0) frame[LENGTH_BYTES - 1] = 0x80 | padding;
    frame.set(record, LENGTH_BYTES);
    return frame;
  }
}

/** Returns the name of a file of the log or of a snapshot file, without its suffix. */
export function fileStem(first: number, second: number): string {
  return [first, second].map((number) => number.toString(16).padStart(16, "0")).join("-");
}

function varint(value: number | bigint): Uint8Array {
  const bytes: number[] = [];
  let remaining = BigInt(value);
  for (; remaining >= 0x80n; remaining >>= 7n) bytes.push(Number(remaining & 0x7fn) | 0x80);
  return Uint8Array.of(...bytes, Number(remaining));
}
