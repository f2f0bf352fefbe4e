import type { IncomingHttpHeaders } from "node:http2";
import { decodeHuffman } from "./huffman";
import { headerField, PSEUDO, Role, type HeaderField } from "./header-field";
import { FIELD_OVERHEAD_BYTES, HeaderTable } from "./header-table";

/** The default size of the dynamic table. This server never changes it. */
const TABLE_BYTES = 4096;
/**
 * The limit of all names and values of a request, as in Node. Each field counts 32 bytes more (RFC 9113,
 * section 6.5.2).
 */
export const LIST_BYTES_MAX = 64 * 1024;
/** Longer integers exceed every limit here, so they are refused. */
const INTEGER_BYTES_MAX = 4;

/**
 * - "undecodable": later blocks can't be decoded either, so the connection must be closed.
 * - "malformed": a field is invalid, or the fields are in a wrong order.
 * - "too-large": the fields exceed {@link LIST_BYTES_MAX}.
 */
export type HeaderFault = "undecodable" | "malformed" | "too-large";

/**
 * Decodes the headers of one connection (HPACK, RFC 7541). A block can refer to earlier ones, so every block
 * must be decoded, also that of a refused stream.
 */
export class HeaderDecoder {
  readonly #table = new HeaderTable(TABLE_BYTES);
  #block: Uint8Array = new Uint8Array(0);
  #offset = 0;
  /** The {@link Role}s of all fields in the last block. */
  roles = 0;

  /** Joins repeated fields: cookies by semicolons (RFC 9113, section 8.2.3), others by commas. */
  decode(block: Uint8Array): IncomingHttpHeaders | HeaderFault {
    this.#block = block;
    this.#offset = 0;
    const headers = Object.create(null) as Record<string, string>;
    let bytes = 0;
    let roles = 0;
    while (this.#offset < block.length) {
      const first = block[this.#offset]!;
      if ((first & 0xe0) === 0x20) {
        const size = this.#readInteger(5);
        // A new size must come first (RFC 7541, section 4.2).
        if (size === undefined || bytes > 0 || !this.#table.resize(size)) return "undecodable";
        continue;
      }
      const field =
        (first & 0x80) !== 0 ? this.#readIndexedField() : this.#readLiteralField((first & 0x40) !== 0);
      if (field === undefined) return "undecodable";
      const { name, value, roles: fieldRoles } = field;
      bytes += name.length + value.length + FIELD_OVERHEAD_BYTES;
      if (bytes > LIST_BYTES_MAX) continue; // the rest may still change the table
      const previousValue = headers[name];
      headers[name] =
        previousValue === undefined ? value : `${previousValue}${name === "cookie" ? "; " : ", "}${value}`;
      // Pseudo-header fields come first, and only once (RFC 9113, section 8.3). So does content-length.
      const uniqueRoles = fieldRoles & (PSEUDO | Role.CONTENT_LENGTH);
      if ((uniqueRoles & roles) !== 0 || ((fieldRoles & PSEUDO) !== 0 && (roles & Role.REGULAR) !== 0))
        roles |= Role.MALFORMED;
      roles |= fieldRoles;
    }
    this.roles = roles;
    if (bytes > LIST_BYTES_MAX) return "too-large";
    return (roles & Role.MALFORMED) === 0 ? headers : "malformed";
  }

  #readIndexedField(): HeaderField | undefined {
    const number = this.#readInteger(7);
    return number === undefined ? undefined : this.#table.get(number);
  }

  #readLiteralField(isIndexed: boolean): HeaderField | undefined {
    const number = this.#readInteger(isIndexed ? 6 : 4);
    if (number === undefined) return undefined;
    const name = number === 0 ? this.#readString() : this.#table.get(number)?.name;
    const value = name === undefined ? undefined : this.#readString();
    if (name === undefined || value === undefined) return undefined;
    const field = headerField(name, value);
    if (isIndexed) this.#table.add(field);
    return field;
  }

  #readString(): string | undefined {
    const isHuffman = (this.#block[this.#offset]! & 0x80) !== 0;
    const length = this.#readInteger(7);
    if (length === undefined || this.#offset + length > this.#block.length) return undefined;
    const from = this.#offset;
    this.#offset += length;
    if (isHuffman) return decodeHuffman(this.#block, from, this.#offset);
    return Buffer.from(this.#block.buffer, this.#block.byteOffset + from, length).toString("latin1");
  }

  /** @param prefix Bits of the first byte that belong to the integer (RFC 7541, section 5.1). */
  #readInteger(prefix: number): number | undefined {
    if (this.#offset >= this.#block.length) return undefined;
    const mask = (1 << prefix) - 1;
    let value = this.#block[this.#offset]! & mask;
    this.#offset += 1;
    if (value < mask) return value;
    for (let read = 0; read < INTEGER_BYTES_MAX; read += 1) {
      const byte = this.#block[this.#offset];
      if (byte === undefined) return undefined;
      this.#offset += 1;
      value += (byte & 0x7f) * 2 ** (7 * read);
      if (byte < 0x80) return value;
    }
    return undefined;
  }
}

/** The status of a malformed request. */
export const BAD_REQUEST = 400;
const HEADERS_TOO_LARGE = 431;
const NOT_IMPLEMENTED = 501;

/**
 * Returns the status of a request that is refused before the application sees it.
 *
 * @param roles The roles of its fields.
 */
export function refusalStatus(headers: object | HeaderFault, roles: number): number | undefined {
  if (headers === "too-large") return HEADERS_TOO_LARGE;
  if (typeof headers === "string") return BAD_REQUEST;
  // The fields that a request needs (RFC 9113, sections 8.3.1 and 8.5).
  if ((roles & Role.CONNECT) !== 0)
    return (roles & PSEUDO) === (Role.METHOD | Role.AUTHORITY) ? NOT_IMPLEMENTED : BAD_REQUEST;
  const needed = PSEUDO & ~Role.AUTHORITY;
  return (roles & needed) === needed ? undefined : BAD_REQUEST;
}
