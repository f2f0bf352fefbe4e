import { inspect } from "node:util";
import { messageOf, decodeUtf8 } from "@quorate/base";
import { toJsonValue, withJson } from "../json";

export interface KeyValueFields {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

// These getters are defined as own properties of each object, because `{ ...keyValue }` skips the getters of
// a class. The bytes are decoded only when a getter is read.
export const KEY_TEXT_GETTER: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: Pick<KeyValueFields, "key">): string {
    return decodeUtf8(this.key);
  },
};
export const TEXT_GETTER: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: KeyValueFields): string {
    return decodeUtf8(this.value);
  },
};

/** One version of a key. The key and the value are copies, not views into a network buffer. */
export class KeyValue implements KeyValueFields {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The revision of the put that created the key. */
  readonly createRevision: number;
  /**
   * The revision of the put that wrote this version. Compare this revision in a transaction to write the key
   * only if it is unchanged.
   */
  readonly modRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;
  /** The key read as UTF-8. */
  declare readonly keyText: string;
  /** The value read as UTF-8. */
  declare readonly text: string;

  constructor(fields: KeyValueFields) {
    this.key = fields.key;
    this.value = fields.value;
    this.createRevision = fields.createRevision;
    this.modRevision = fields.modRevision;
    this.version = fields.version;
    this.lease = fields.lease;
    Object.defineProperty(this, "keyText", KEY_TEXT_GETTER);
    Object.defineProperty(this, "text", TEXT_GETTER);
  }

  /**
   * Parses the value as JSON.
   *
   * @throws {SyntaxError} The value is not JSON. The message names the key.
   */
  json(): unknown {
    try {
      return JSON.parse(this.text);
    } catch (cause) {
      const reason =
        this.value.length === 0 ? "it is empty, as after a delete or with keysOnly" : messageOf(cause);
      const valueDescription = `The value of ${JSON.stringify(this.keyText)} at revision ${this.modRevision}`;
      throw withJson(new SyntaxError(`${valueDescription} is not JSON: ${reason}`, { cause }));
    }
  }

  /**
   * Returns the form that `JSON.stringify` writes. The key and the value are strings if they are UTF-8, and
   * otherwise `{ base64 }`.
   */
  toJSON(): unknown {
    const { key, value, createRevision, modRevision, version, lease } = this;
    return toJsonValue({ key, value, createRevision, modRevision, version, lease });
  }
}

inspectWithGetters(KeyValue.prototype);

/** Makes `console.log` show the values of a class's text getters, in place of "[Getter]". */
export function inspectWithGetters(prototype: object): void {
  Object.defineProperty(prototype, inspect.custom, {
    value(this: object): object {
      return { ...this };
    },
  });
}
