/**
 * Bit flags that say what a header field means to the connection. The flags of all fields in a block are
 * combined with "|".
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
  REGULAR: 64,
  CONTENT_LENGTH: 128,
  EXPECT: 256,
  /** The field is invalid, and so is the whole request (RFC 9113, section 8.1.1). */
  MALFORMED: 512,
} as const;
/** The roles of pseudo-header fields. */
export const PSEUDO = Role.METHOD | Role.SCHEME | Role.PATH | Role.AUTHORITY;

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  /** See {@link Role}. */
  readonly roles: number;
}

/** A token without upper-case letters (RFC 9113, section 8.2.1). */
const NAME = /^[!#$%&'*+\-.^_`|~\da-z]+$/;
const VALUE = /^(?![ \t])[^\0\r\n]*(?<![ \t])$/;
/** The fields that begin with a colon, and their values (RFC 9113, section 8.3.1). */
const PSEUDO_FIELDS: ReadonlyMap<string, readonly [role: number, value: RegExp]> = new Map([
  [":method", [Role.METHOD, /^[!#$%&'*+\-.^_`|~\w]+$/]],
  [":scheme", [Role.SCHEME, /^[a-z][a-z\d+\-.]*$/i]],
  [":authority", [Role.AUTHORITY, /^[^@]*$/]], // without a user's name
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

/** Checks a field of a request once, so that its later uses from the dynamic table cost nothing. */
export function headerField(name: string, value: string): HeaderField {
  const isValid = VALUE.test(value) && !CONNECTION_FIELDS.has(name);
  return { name, value, roles: isValid ? rolesOf(name, value) : Role.MALFORMED };
}

function rolesOf(name: string, value: string): number {
  if (name.startsWith(":")) {
    const [role, valid] = PSEUDO_FIELDS.get(name) ?? [Role.MALFORMED, VALUE];
    if (!valid.test(value)) return Role.MALFORMED;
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
      return NAME.test(name) ? Role.REGULAR : Role.MALFORMED;
  }
}
