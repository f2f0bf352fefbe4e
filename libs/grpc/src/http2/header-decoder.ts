import type { IncomingHttpHeaders } from "node:http2";
import { decodeHuffman } from "./huffman";
import { headerField, PSEUDO_HEADER_MASK, Role, type HeaderField } from "./header-field";
import { FIELD_OVERHEAD_BYTES, HeaderTable } from "./header-table";

/** The default size of HPACK's dynamic table. This server never changes that size. */
const DYNAMIC_TABLE_BYTES = 4096;
/**
 * The maximum total size of a request's header names and values, as in Node. Each header field counts an
 * additional 32 bytes (RFC 9113, section 6.5.2).
 */
export const HEADER_LIST_BYTES_MAX = 64 * 1024;
/**
 * The maximum number of continuation bytes in an HPACK integer. A longer integer would exceed every limit of
 * this server, so it is rejected.
 */
const INTEGER_BYTES_MAX = 4;

/**
 * Why a header block was rejected.
 *
 * - "undecodable": the HPACK data is invalid. Later blocks can't be decoded either, so the connection must be
 *   closed.
 * - "malformed": a field is invalid, or the fields are in a wrong order.
 * - "too-large": the fields exceed {@link HEADER_LIST_BYTES_MAX}.
 */
export type HeaderFault = "undecodable" | "malformed" | "too-large";

/**
 * Decodes the headers of one connection (HPACK, RFC 7541). A header block can refer to earlier blocks, so
 * every block must be decoded, even the block of a refused stream.
 */
export class HeaderDecoder {
  readonly #table = new HeaderTable(DYNAMIC_TABLE_BYTES);
  #block: Uint8Array = new Uint8Array(0);
  #offset = 0;
  /**
   * Bit flags that say which kinds of header fields the last decoded block had, such as `:method` or
   * `content-length`. See {@link Role}.
   */
  roles = 0;

  /**
   * Decodes a header block. Repeated fields are joined: cookies with semicolons (RFC 9113, section 8.2.3),
   * other fields with commas.
   */
  decode(block: Uint8Array): IncomingHttpHeaders | HeaderFault {
    this.#block = block;
    this.#offset = 0;
    const headers = Object.create(null) as Record<string, string>;
    let headerListBytes = 0;
    let blockFlags = 0;
    while (this.#offset < block.length) {
      const firstByte = block[this.#offset]!;
      if ((firstByte & 0xe0) === 0x20) {
        const newTableBytes = this.#readInteger(5);
        // A dynamic table size update must come before all fields of the block (RFC 7541, section 4.2).
        if (newTableBytes === undefined || headerListBytes > 0 || !this.#table.resize(newTableBytes))
          return "undecodable";
        continue;
      }
      const field =
        (firstByte & 0x80) !== 0
          ? this.#readIndexedField()
          : this.#readLiteralField((firstByte & 0x40) !== 0);
      if (field === undefined) return "undecodable";
      const { name, value, roles: fieldRoles } = field;
      headerListBytes += name.length + value.length + FIELD_OVERHEAD_BYTES;
      // Keep decoding although the headers are too large, because later fields may change the dynamic table.
      if (headerListBytes > HEADER_LIST_BYTES_MAX) continue;
      const previousValue = headers[name];
      headers[name] =
        previousValue === undefined ? value : `${previousValue}${name === "cookie" ? "; " : ", "}${value}`;
      // Pseudo-header fields must come before regular fields, and must not repeat (RFC 9113, section 8.3).
      // `content-length` must not repeat either.
      const nonRepeatableFlags = fieldRoles & (PSEUDO_HEADER_MASK | Role.CONTENT_LENGTH);
      if (
        (nonRepeatableFlags & blockFlags) !== 0 ||
        ((fieldRoles & PSEUDO_HEADER_MASK) !== 0 && (blockFlags & Role.REGULAR) !== 0)
      )
        blockFlags |= Role.MALFORMED;
      blockFlags |= fieldRoles;
    }
    this.roles = blockFlags;
    if (headerListBytes > HEADER_LIST_BYTES_MAX) return "too-large";
    return (blockFlags & Role.MALFORMED) === 0 ? headers : "malformed";
  }

  #readIndexedField(): HeaderField | undefined {
    const tableIndex = this.#readInteger(7);
    return tableIndex === undefined ? undefined : this.#table.get(tableIndex);
  }

  #readLiteralField(addsToTable: boolean): HeaderField | undefined {
    const nameIndex = this.#readInteger(addsToTable ? 6 : 4);
    if (nameIndex === undefined) return undefined;
    const name = nameIndex === 0 ? this.#readString() : this.#table.get(nameIndex)?.name;
    const value = name === undefined ? undefined : this.#readString();
    if (name === undefined || value === undefined) return undefined;
    const field = headerField(name, value);
    if (addsToTable) this.#table.add(field);
    return field;
  }

  #readString(): string | undefined {
    const isHuffman = (this.#block[this.#offset]! & 0x80) !== 0;
    const length = this.#readInteger(7);
    if (length === undefined || this.#offset + length > this.#block.length) return undefined;
    const startOffset = this.#offset;
    this.#offset += length;
    if (isHuffman) return decodeHuffman(this.#block, startOffset, this.#offset);
    return Buffer.from(this.#block.buffer, this.#block.byteOffset + startOffset, length).toString("latin1");
  }

  /**
   * Reads an HPACK integer (RFC 7541, section 5.1).
   *
   * @param prefixBits How many bits of the first byte belong to the integer.
   */
  #readInteger(prefixBits: number): number | undefined {
    if (this.#offset >= this.#block.length) return undefined;
    const mask = (1 << prefixBits) - 1;
    let value = this.#block[this.#offset]! & mask;
    this.#offset += 1;
    if (value < mask) return value;
    for (let bytesRead = 0; bytesRead < INTEGER_BYTES_MAX; bytesRead += 1) {
      const byte = this.#block[this.#offset];
      if (byte === undefined) return undefined;
      this.#offset += 1;
      value += (byte & 0x7f) * 2 ** (7 * bytesRead);
      if (byte < 0x80) return value;
    }
    return undefined;
  }
}

/** The status of a malformed request. */
export const BAD_REQUEST = 400;
const STATUS_HEADERS_TOO_LARGE = 431;
const STATUS_NOT_IMPLEMENTED = 501;

/**
 * Returns the HTTP error status for a request that must be refused before the application sees it, or
 * `undefined` if the request is acceptable.
 *
 * @param roles The combined `Role` bit flags of the request's header fields.
 */
export function refusalStatus(headers: object | HeaderFault, roles: number): number | undefined {
  if (headers === "too-large") return STATUS_HEADERS_TOO_LARGE;
  if (typeof headers === "string") return BAD_REQUEST;
  // Checks that the request has the required pseudo-header fields (RFC 9113, sections 8.3.1 and 8.5).
  if ((roles & Role.CONNECT) !== 0)
    return (roles & PSEUDO_HEADER_MASK) === (Role.METHOD | Role.AUTHORITY)
      ? STATUS_NOT_IMPLEMENTED
      : BAD_REQUEST;
  const requiredFields = PSEUDO_HEADER_MASK & ~Role.AUTHORITY;
  return (roles & requiredFields) === requiredFields ? undefined : BAD_REQUEST;
}
