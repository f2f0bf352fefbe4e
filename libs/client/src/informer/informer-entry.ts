import { toJsonValue } from "../json";
import { KEY_TEXT_GETTER, inspectWithGetters, type KeyValue } from "../values/key-value";

/** The fields of a key-value except its value. */
class EntryMetadata {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  /** The key read as UTF-8. */
  declare readonly keyText: string;

  constructor(keyValue: KeyValue) {
    this.key = keyValue.key;
    this.createRevision = keyValue.createRevision;
    this.modRevision = keyValue.modRevision;
    this.version = keyValue.version;
    this.lease = keyValue.lease;
    Object.defineProperty(this, "keyText", KEY_TEXT_GETTER);
  }

  /** Returns the form of this entry that `JSON.stringify` writes. */
  toJSON(): unknown {
    return toJsonValue({ ...(this as object), keyText: undefined });
  }
}

inspectWithGetters(EntryMetadata.prototype);

/** A key with its decoded value. */
export class InformerEntry<T> extends EntryMetadata {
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
export class InvalidEntry extends EntryMetadata {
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
