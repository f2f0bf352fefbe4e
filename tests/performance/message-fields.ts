// Looks into encoded messages, because decoding a range of a thousand keys would take longer than serving it.
// The messages may only have numbers, bytes and messages as fields, with field numbers below 16.
const LENGTH_DELIMITED = 2;

/**
 * Counts fields of an encoded message.
 *
 * @param path Field numbers, starting with the outermost message.
 */
export function countFields(
  message: Buffer,
  path: readonly number[],
  depth = 0,
  from = 0,
  end = message.length,
): number {
  const isLast = depth === path.length - 1;
  let count = 0;
  for (const field = new FieldCursor(message, from); field.end < end;) {
    field.advance();
    if (field.number === path[depth])
      count += isLast ? 1 : countFields(message, path, depth + 1, field.start, field.end);
  }
  return count;
}

/**
 * Returns the last value of a field, or `undefined` if the message has none. Bytes are a view into the
 * message.
 */
export function lastField(message: Buffer, number: number): Buffer | number | undefined {
  let last: { start: number; end: number } | number | undefined;
  for (const field = new FieldCursor(message, 0); field.end < message.length;) {
    field.advance();
    if (field.number === number) last = field.hasBytes ? { start: field.start, end: field.end } : field.value;
  }
  return typeof last === "object" ? message.subarray(last.start, last.end) : last;
}

class FieldCursor {
  number = 0;
  hasBytes = false;
  /** The field's number value, or the length of its bytes. */
  value = 0;
  /** Where its bytes begin. */
  start = 0;

  /** @param end Where the next field begins. */
  constructor(
    private readonly message: Buffer,
    public end: number,
  ) {}

  advance(): void {
    const tag = this.message[this.end]!;
    let at = this.end + 1;
    let value = 0;
    for (let unit = 1; ; unit *= 0x80) {
      const byte = this.message[at++]!;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) break;
    }
    this.number = tag >> 3;
    this.hasBytes = (tag & 7) === LENGTH_DELIMITED;
    this.value = value;
    this.start = at;
    this.end = this.hasBytes ? at + value : at;
  }
}
