import { headerField, type HeaderField } from "./header-field";

/** The static table (RFC 7541, appendix A). Its first field has the index 1. */
const STATIC_TABLE: readonly (readonly [name: string, value: string])[] = [
  [":authority", ""],
  [":method", "GET"],
  [":method", "POST"],
  [":path", "/"],
  [":path", "/index.html"],
  [":scheme", "http"],
  [":scheme", "https"],
  [":status", "200"],
  [":status", "204"],
  [":status", "206"],
  [":status", "304"],
  [":status", "400"],
  [":status", "404"],
  [":status", "500"],
  ["accept-charset", ""],
  ["accept-encoding", "gzip, deflate"],
  ["accept-language", ""],
  ["accept-ranges", ""],
  ["accept", ""],
  ["access-control-allow-origin", ""],
  ["age", ""],
  ["allow", ""],
  ["authorization", ""],
  ["cache-control", ""],
  ["content-disposition", ""],
  ["content-encoding", ""],
  ["content-language", ""],
  ["content-length", ""],
  ["content-location", ""],
  ["content-range", ""],
  ["content-type", ""],
  ["cookie", ""],
  ["date", ""],
  ["etag", ""],
  ["expect", ""],
  ["expires", ""],
  ["from", ""],
  ["host", ""],
  ["if-match", ""],
  ["if-modified-since", ""],
  ["if-none-match", ""],
  ["if-range", ""],
  ["if-unmodified-since", ""],
  ["last-modified", ""],
  ["link", ""],
  ["location", ""],
  ["max-forwards", ""],
  ["proxy-authenticate", ""],
  ["proxy-authorization", ""],
  ["range", ""],
  ["referer", ""],
  ["refresh", ""],
  ["retry-after", ""],
  ["server", ""],
  ["set-cookie", ""],
  ["strict-transport-security", ""],
  ["transfer-encoding", ""],
  ["user-agent", ""],
  ["vary", ""],
  ["via", ""],
  ["www-authenticate", ""],
];
const STATIC_FIELDS: readonly HeaderField[] = STATIC_TABLE.map(([name, value]) => headerField(name, value));

/** Added to the length of each field when the table's size is computed (RFC 7541, section 4.1). */
export const FIELD_OVERHEAD_BYTES = 32;

/**
 * HPACK's header table: the static table, followed by the dynamic table. The dynamic table holds the fields
 * that the client sent, newest first.
 */
export class HeaderTable {
  readonly #dynamicFields: HeaderField[] = [];
  #dynamicTableBytes = 0;
  #bytesMax: number;

  /** @param limit The maximum size that a client may set for the dynamic table, in bytes. */
  constructor(private readonly limit: number) {
    this.#bytesMax = limit;
  }

  /** Returns the field at an HPACK index. Indexes start at 1. */
  get(index: number): HeaderField | undefined {
    return STATIC_FIELDS[index - 1] ?? this.#dynamicFields[index - STATIC_FIELDS.length - 1];
  }

  add(field: HeaderField): void {
    this.#dynamicFields.unshift(field);
    this.#dynamicTableBytes += sizeOf(field);
    this.#evict();
  }

  /**
   * Changes the maximum size of the dynamic table.
   *
   * @returns false if `bytesMax` exceeds the server's limit.
   */
  resize(bytesMax: number): boolean {
    if (bytesMax > this.limit) return false;
    this.#bytesMax = bytesMax;
    this.#evict();
    return true;
  }

  #evict(): void {
    while (this.#dynamicTableBytes > this.#bytesMax)
      this.#dynamicTableBytes -= sizeOf(this.#dynamicFields.pop()!);
  }
}

function sizeOf({ name, value }: HeaderField): number {
  return name.length + value.length + FIELD_OVERHEAD_BYTES;
}
