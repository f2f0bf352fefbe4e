/**
 * Bit flags that classify an HTTP/2 header field, for validating a request. The flags of all fields in a
 * header block are combined with bitwise OR.
 */
export const Role = {
  METHOD: 1,
  SCHEME: 2,
  PATH: 4,
  AUTHORITY: 8,
  /** The method is HEAD. */
  HEAD: 16,
  /** The method is CONNECT. */
  CONNECT: 32,
  /** The field is an ordinary header, not a pseudo-header. */
  REGULAR: 64,
  CONTENT_LENGTH: 128,
  EXPECT: 256,
  /** The field is invalid, and so is the whole request (RFC 9113, section 8.1.1). */
  MALFORMED: 512,
} as const;
/** A bit mask with the `Role` flags of all pseudo-header fields. */
export const PSEUDO_HEADER_MASK = Role.METHOD | Role.SCHEME | Role.PATH | Role.AUTHORITY;

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  /** The {@link Role} bit flags that classify this field. */
  readonly roles: number;
}

/** Matches a valid header name: an HTTP token without upper-case letters (RFC 9113, section 8.2.1). */
const VALID_FIELD_NAME = /^[!#$%&'*+\-.^_`|~\da-z]+$/;
const VALID_FIELD_VALUE = /^(?![ \t])[^\0\r\n]*(?<![ \t])$/;
/**
 * The pseudo-header fields, each with its `Role` flag and the pattern of its valid values (RFC 9113, section
 * 8.3.1).
 */
const PSEUDO_FIELDS: ReadonlyMap<string, readonly [role: number, value: RegExp]> = new Map([
  [":method", [Role.METHOD, /^[!#$%&'*+\-.^_`|~\w]+$/]],
  [":scheme", [Role.SCHEME, /^[a-z][a-z\d+\-.]*$/i]],
  [":authority", [Role.AUTHORITY, /^[^@]*$/]], // no userinfo part
  [":path", [Role.PATH, /^(?:\/.*|\*)$/s]],
]);
/** The connection-specific fields of HTTP/1.1, which HTTP/2 forbids (RFC 9113, section 8.2.2). */
export const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/**
 * Validates and classifies a request's header field. The result is stored in HPACK's dynamic table, so a
 * repeated field is validated only once.
 */
export function headerField(name: string, value: string): HeaderField {
  const isValid = VALID_FIELD_VALUE.test(value) && !CONNECTION_FIELDS.has(name);
  return { name, value, roles: isValid ? classifyField(name, value) : Role.MALFORMED };
}

function classifyField(name: string, value: string): number {
  if (name.startsWith(":")) {
    const [role, valuePattern] = PSEUDO_FIELDS.get(name) ?? [Role.MALFORMED, VALID_FIELD_VALUE];
    if (!valuePattern.test(value)) return Role.MALFORMED;
    if (role !== Role.METHOD) return role;
    if (value === "HEAD") return role | Role.HEAD;
    return value === "CONNECT" ? role | Role.CONNECT : role;
  }
  switch (name) {
    case "te":
      return value === "trailers" ? Role.REGULAR : Role.MALFORMED;
    case "content-length":
      return /^\d+$/.test(value) ? Role.REGULAR | Role.CONTENT_LENGTH : Role.MALFORMED;
    case "expect":
      return Role.REGULAR | Role.EXPECT;
    default:
      return VALID_FIELD_NAME.test(name) ? Role.REGULAR : Role.MALFORMED;
  }
}
