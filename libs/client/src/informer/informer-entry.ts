import { textOf } from "@quorate/base";
import type { KeyValue } from "../values/key-value";

/** The fields of a key-value except its value. */
class EntryHead {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;

  constructor(keyValue: KeyValue) {
    this.key = keyValue.key;
    this.createRevision = keyValue.createRevision;
    this.modRevision = keyValue.modRevision;
    this.version = keyValue.version;
    this.lease = keyValue.lease;
  }

  /** The key read as UTF-8. */
  get keyText(): string {
    return textOf(this.key);
  }
}

/** A key with its decoded value. */
export class InformerEntry<T> extends EntryHead {
  readonly isValid = true;

  /** @param value The decoded value. */
  constructor(
    keyValue: KeyValue,
    readonly value: T,
  ) {
    super(keyValue);
  }
}

/** A key whose value couldn't be decoded. */
export class InvalidEntry extends EntryHead {
  readonly isValid = false;

  /** @param error The decoder's error. */
  constructor(
    keyValue: KeyValue,
    readonly error: unknown,
  ) {
    super(keyValue);
  }
}

export type AnyEntry<T> = InformerEntry<T> | InvalidEntry;
