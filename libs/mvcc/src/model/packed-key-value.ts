import type { KeyValue, LeaseId, Revision } from "./types";

/**
 * A key-value whose key and value lie in a larger buffer, `memory`. Creating a typed-array view of the key or
 * the value costs more than all other work per key in a range response. So the views `key` and `value` are
 * created only when they are read, and an encoder copies straight from `memory`.
 */
export class PackedKeyValue implements KeyValue {
  constructor(
    readonly memory: Buffer,
    readonly keyStart: number,
    readonly keyLength: number,
    readonly valueStart: number,
    readonly valueLength: number,
    readonly createRevision: Revision,
    readonly modRevision: Revision,
    readonly version: number,
    readonly lease: LeaseId,
  ) {}

  get key(): Uint8Array {
    return this.memory.subarray(this.keyStart, this.keyStart + this.keyLength);
  }

  get value(): Uint8Array {
    return this.memory.subarray(this.valueStart, this.valueStart + this.valueLength);
  }

  withoutValue(): PackedKeyValue {
    const { memory, keyStart, keyLength, createRevision, modRevision, version, lease } = this;
    return new PackedKeyValue(memory, keyStart, keyLength, 0, 0, createRevision, modRevision, version, lease);
  }
}

type KeyAndValueLengths = Readonly<Record<"key" | "value", { readonly length: number }>>;

export function keyLengthOf(version: KeyAndValueLengths): number {
  return version instanceof PackedKeyValue ? version.keyLength : version.key.length;
}

/** Returns the length of the value, also of a large value that has not been read. */
export function valueLengthOf(version: KeyAndValueLengths): number {
  return version instanceof PackedKeyValue ? version.valueLength : version.value.length;
}
