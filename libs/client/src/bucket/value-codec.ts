import type { KeyValue } from "../values/key-value";
import { InvalidValueError } from "./invalid-value-error";
import { parseWith, type InputOf, type OutputOf, type Schema } from "./schema";

/** Converts the values of a bucket to JSON and back. Both ways the schema checks them. */
export class ValueCodec<S extends Schema> {
  constructor(
    /** The bucket's prefix, for errors. */
    private readonly prefix: string,
    private readonly schema: S,
  ) {}

  /**
   * Checks what a reader will get, not the given value: JSON makes a text of a `Date`, and `null` of `NaN`.
   *
   * @throws {InvalidValueError}
   */
  async encode(key: string, value: InputOf<S>): Promise<string> {
    try {
      const json = JSON.stringify(value) as string | undefined;
      if (json === undefined) throw new TypeError(`there is no JSON for ${typeof value}`);
      await parseWith(this.schema, JSON.parse(json));
      return json;
    } catch (cause) {
      throw new InvalidValueError(this.prefix + key, 0, cause);
    }
  }

  /** @throws {InvalidValueError} */
  async decode(keyValue: KeyValue): Promise<OutputOf<S>> {
    try {
      return await parseWith(this.schema, keyValue.json());
    } catch (cause) {
      throw new InvalidValueError(this.prefix + keyValue.keyText, keyValue.modRevision, cause);
    }
  }
}
