import { textOf } from "@quorate/base";

export interface KeyValueFields {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** One version of a key. Its bytes are copies. */
export class KeyValue implements KeyValueFields {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The revision of the put that created the key. */
  readonly createRevision: number;
  /** The revision of the put that wrote this version. Compare it in a transaction to change the key only if it is unchanged. */
  readonly modRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;

  constructor(fields: KeyValueFields) {
    this.key = fields.key;
    this.value = fields.value;
    this.createRevision = fields.createRevision;
    this.modRevision = fields.modRevision;
    this.version = fields.version;
    this.lease = fields.lease;
  }

  /** The key read as UTF-8. */
  get keyText(): string {
    return textOf(this.key);
  }

  /** The value read as UTF-8. */
  get text(): string {
    return textOf(this.value);
  }

  /** @throws {SyntaxError} The value is not JSON. */
  json(): unknown {
    return JSON.parse(this.text);
  }
}
