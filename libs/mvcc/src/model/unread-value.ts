/**
 * A reference to a large value that has not been read yet. The value is the last `length` bytes of a row in
 * another column.
 */
export abstract class UnreadValue {
  abstract readonly column: "history" | "event";
  abstract readonly rowKey: Uint8Array;
  /** The sub revision of the put; 0 for a value in `history`. */
  abstract readonly sub: number;
  /** The length of the value. */
  abstract readonly length: number;
}
