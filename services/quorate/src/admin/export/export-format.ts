import { isUtf8 } from "node:buffer";
import { hexId, bytesToHex, parseHexId, printable } from "@quorate/base";
import type { KeyValueFields } from "@quorate/client";
import * as z from "zod";
import { base64 } from "../../output/kv-json";

/**
 * The name of the export format, which is JSON Lines. The first line is the header. If there are users or
 * roles, the second line has all of them. One line for each quota follows. Then come the keys in byte order,
 * and each lease comes before its first key. The last line has the numbers of keys and leases, and the hash
 * of all lines before it, each including its `\n`. A file without this last line is incomplete.
 */
export const EXPORT_FORMAT = "quorate-export";
/**
 * The version of the format. Version 2 has the same lines but no quotas, and version 1 has neither quotas nor
 * users.
 */
export const EXPORT_VERSION = 3;

/**
 * The maximum length of a line. Key and value come from a request of up to 1.5 MiB, and grow by base64 or by
 * JSON's escapes.
 */
export const EXPORT_LINE_BYTES_MAX = 16 * 1024 * 1024;

const id = z.string().transform((text, context) => {
  try {
    return parseHexId(text);
  } catch {
    context.addIssue("is not an id in hexadecimal");
    return z.NEVER;
  }
});
const count = z.int().nonnegative();
const base64Bytes = z.base64().transform((text) => Uint8Array.fromBase64(text));
const text = z
  .string("must be text in quotes")
  .refine((value) => value.isWellFormed(), "has half of a character")
  .transform((value) => new Uint8Array(Buffer.from(value)));

const header = z.object({
  format: z.literal(EXPORT_FORMAT),
  version: z.int(),
  cluster: id,
  revision: count,
  time: z.string(),
});
const lease = z.object({
  lease: id,
  /** Granted TTL in whole seconds; 0 if the lease ended during the export. */
  grantedTtl: count,
  remainingTtl: count,
});
const keyAndValue = {
  key: text.optional(),
  keyBase64: base64Bytes.optional(),
  value: text.optional(),
  valueBase64: base64Bytes.optional(),
};
const history = { createRevision: count, modRevision: count, version: count };

const key = z.object({ ...keyAndValue, ...history, lease: id.optional() }).transform((line, context) => {
  const name = line.key ?? line.keyBase64;
  const value = line.value ?? line.valueBase64;
  if (name === undefined || value === undefined || name.length === 0) {
    context.addIssue("has no key or no value");
    return z.NEVER;
  }
  const { createRevision, modRevision, version, lease: attachedTo = 0n } = line;
  return { key: name, value, createRevision, modRevision, version, lease: BigInt.asIntN(64, attachedTo) };
});
/**
 * A key line that was written by hand, or copied from an export. An unknown field is rejected, and so is a
 * lease.
 */
const handwrittenKey = z
  .strictObject({ ...keyAndValue, ...z.object(history).partial().shape })
  .transform((line, context) => {
    const name = line.key ?? line.keyBase64;
    const value = line.value ?? line.valueBase64;
    const hasBothEncodings = (line.key && line.keyBase64) ?? (line.value && line.valueBase64);
    if (name?.length && value && !hasBothEncodings) return { key: name, value };
    context.addIssue("needs one key that isn't empty, and one value");
    return z.NEVER;
  });
const bytes = z.hex().transform((value): Uint8Array => new Uint8Array(Buffer.from(value, "hex")));
const users = z.object({
  /** Whether authentication was enabled. */
  authentication: z.boolean(),
  /** True if the source reported password hashes. Then a user without a hash had no password there. */
  knowsPasswords: z.boolean().optional(),
  users: z.array(
    z.object({ name: z.string(), passwordHash: z.string().optional(), roles: z.array(z.string()) }),
  ),
  roles: z.array(
    z.object({
      name: z.string(),
      /** Keys are in hexadecimal. Without `end`: one key. An empty `end`: there is no upper end. */
      permissions: z.array(
        z.object({ access: z.enum(["read", "write", "readwrite"]), start: bytes, end: bytes.optional() }),
      ),
    }),
  ),
});
const limit = z.int().positive().optional();
/** A quota line. Its prefix is in hexadecimal. */
const quota = z.object({
  quota: z.union([z.strictObject({ prefix: bytes }), z.strictObject({ user: z.string() })]),
  limits: z.strictObject({
    bytes: limit,
    keys: limit,
    historyBytes: limit,
    writeRate: limit,
    requestRate: limit,
    leases: limit,
    watchers: limit,
  }),
});
const anyLine = z.looseObject({});
const trailer = z.object({ keys: count, leases: count, sha256: z.hash("sha256") });

export type ExportHeader = z.infer<typeof header>;
export type ExportedUsers = z.infer<typeof users>;
export type ExportedQuota = z.infer<typeof quota>;
export type ExportTrailer = z.infer<typeof trailer>;

export interface ExportedLease {
  readonly id: bigint;
  /** The granted TTL in seconds; 0 if the lease ended during the export. */
  readonly grantedTtl: number;
  readonly remainingTtl: number;
}

export type ExportLine =
  | { readonly kind: "lease"; readonly lease: ExportedLease }
  | { readonly kind: "key"; readonly key: KeyValueFields }
  | { readonly kind: "users"; readonly users: ExportedUsers }
  | { readonly kind: "quota"; readonly quota: ExportedQuota }
  | { readonly kind: "trailer"; readonly trailer: ExportTrailer };

export function encodeHeader({
  cluster,
  revision,
  time,
}: Pick<ExportHeader, "cluster" | "revision" | "time">): string {
  return toJsonLine({
    format: EXPORT_FORMAT,
    version: EXPORT_VERSION,
    cluster: hexId(cluster),
    revision,
    time,
  });
}

export function encodeUsers({ roles, ...otherFields }: ExportedUsers): string {
  return toJsonLine({
    ...otherFields,
    roles: roles.map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ access, start, end }) => ({
        access,
        start: bytesToHex(start),
        ...(end && { end: bytesToHex(end) }),
      })),
    })),
  });
}

export function encodeQuota({ quota: owner, limits }: ExportedQuota): string {
  return toJsonLine({ quota: "user" in owner ? owner : { prefix: bytesToHex(owner.prefix) }, limits });
}

export function encodeLease({ id: leaseId, grantedTtl, remainingTtl }: ExportedLease): string {
  return toJsonLine({ lease: hexId(leaseId), grantedTtl, remainingTtl });
}

/**
 * Writes keys and values as text if they are valid UTF-8, so that people and tools can read them, else in
 * base64.
 */
export function encodeKey(kv: KeyValueFields): string {
  const { createRevision, modRevision, version } = kv;
  return toJsonLine({
    ...(isUtf8(kv.key) ? { key: Buffer.from(kv.key).toString() } : { keyBase64: base64(kv.key) }),
    ...(isUtf8(kv.value) ? { value: Buffer.from(kv.value).toString() } : { valueBase64: base64(kv.value) }),
    createRevision,
    modRevision,
    version,
    ...(kv.lease === 0n ? {} : { lease: hexId(kv.lease) }),
  });
}

export function encodeTrailer({ keys, leases, sha256 }: ExportTrailer): string {
  return toJsonLine({ keys, leases, sha256 });
}

/**
 * Decodes the first line.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} It is not a header.
 */
export function decodeHeader(line: string): ExportHeader {
  return header.parse(JSON.parse(line));
}

/**
 * Decodes any line after the first.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} It is not a line of an export.
 */
export function decodeLine(line: string): ExportLine {
  const json = anyLine.parse(JSON.parse(line));
  if ("sha256" in json) return { kind: "trailer", trailer: trailer.parse(json) };
  if ("authentication" in json) return { kind: "users", users: users.parse(json) };
  if ("quota" in json) return { kind: "quota", quota: quota.parse(json) };
  if (!("grantedTtl" in json)) return { kind: "key", key: key.parse(json) };
  const { lease: leaseId, grantedTtl, remainingTtl } = lease.parse(json);
  return { kind: "lease", lease: { id: BigInt.asIntN(64, leaseId), grantedTtl, remainingTtl } };
}

/**
 * Decodes a line of a handwritten file.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} It is not a key with a value.
 */
export function decodeHandwrittenKey(line: string): Pick<KeyValueFields, "key" | "value"> {
  return handwrittenKey.parse(JSON.parse(line));
}

/**
 * Returns true if the users may have had passwords that the file lacks. That holds for every export from
 * etcd, whose API doesn't return password hashes.
 */
export function lacksPasswords({ users, knowsPasswords }: ExportedUsers): boolean {
  if (knowsPasswords === true) return false;
  return users.length > 0 && users.every(({ passwordHash }) => passwordHash === undefined);
}

function toJsonLine(json: object): string {
  return `${printable(JSON.stringify(json))}\n`;
}
