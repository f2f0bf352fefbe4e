import { crc32c, EMPTY_BYTES } from "@quorate/base";
import { FRAME_LENGTH_BYTES, LOG_RECORD_KINDS, type LogRecordKind } from "./log-file";

/** A protobuf field: its number and its value. A numeric value is written as a varint. */
export type MessageField = readonly [number: number, value: number | bigint | Uint8Array];

/**
 * Encodes a protobuf message by hand. The generated protobuf code for etcd's WAL has no encoders, because
 * every member loads that code and it should stay small.
 */
export function encodeFields(...fields: readonly MessageField[]): Uint8Array {
  return Buffer.concat(
    fields.flatMap(([fieldNumber, value]) =>
      typeof value === "object"
        ? [encodeVarint(fieldNumber * 8 + 2), encodeVarint(value.length), value]
        : [encodeVarint(fieldNumber * 8), encodeVarint(value)],
    ),
  );
}

/** Encodes the records of etcd's log in the frames that `log-file.ts` describes. */
export class LogWriter {
  #runningChecksum = 0;

  /** Returns the two frames with which each WAL file begins: the checksum record and the metadata record. */
  headerFrames(ids: { readonly memberId: bigint; readonly clusterId: bigint }): Uint8Array[] {
    return [
      this.encodeFrame("checksum", EMPTY_BYTES),
      this.encodeFrame("metadata", encodeFields([1, ids.memberId], [2, ids.clusterId])),
    ];
  }

  encodeFrame(kind: LogRecordKind, data: Uint8Array): Uint8Array {
    this.#runningChecksum = crc32c(data, this.#runningChecksum);
    const dataFields: MessageField[] = data.length > 0 ? [[3, data]] : [];
    const record = encodeFields(
      [1, LOG_RECORD_KINDS.indexOf(kind)],
      [2, this.#runningChecksum],
      ...dataFields,
    );
    const paddingBytes = (8 - (record.length % 8)) % 8;
    const frame = new Uint8Array(FRAME_LENGTH_BYTES + record.length + paddingBytes);
    new DataView(frame.buffer).setUint32(0, record.length, true);
    if (paddingBytes > 0) frame[FRAME_LENGTH_BYTES - 1] = 0x80 | paddingBytes;
    frame.set(record, FRAME_LENGTH_BYTES);
    return frame;
  }
}

/**
 * Formats the name of a WAL file (sequence and index) or of a snapshot file (term and index), without the
 * extension.
 */
export function fileStem(sequenceOrTerm: number, index: number): string {
  return [sequenceOrTerm, index].map((number) => number.toString(16).padStart(16, "0")).join("-");
}

function encodeVarint(value: number | bigint): Uint8Array {
  const bytes: number[] = [];
  let remainingBits = BigInt(value);
  for (; remainingBits >= 0x80n; remainingBits >>= 7n) bytes.push(Number(remainingBits & 0x7fn) | 0x80);
  return Uint8Array.of(...bytes, Number(remainingBits));
}
