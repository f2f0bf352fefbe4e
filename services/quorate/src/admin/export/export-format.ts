import { isUtf8 } from "node:buffer";
import { hexId, bytesToHex, parseHexId, printable } from "@quorate/base";
import type { KeyValueFields } from "@quorate/client";
import * as z from "zod";
import { base64 } from "../../output/kv-json";

/**
 * The name of the export format. An export is a JSON Lines file with these lines, in this order:
 *
 * - The header.
 * - One line with all users and roles, if there are any.
 * - One line for each quota.
 * - One line for each key, in byte order. A lease's line comes before the first key with that lease.
 * - The trailer, with the numbers of keys and leases, and the hash of all earlier lines, each including its
 *   `\n`. A file without the trailer is incomplete.
 */
export const EXPORT_FORMAT = "quorate-export";
/**
 * The version of the format. Version 2 has the same lines but no quotas, and version 1 has neither quotas nor
 * users.
 */
export const EXPORT_VERSION = 3;

/**
 * The maximum length of a line in an export. A key and its value come from a request of up to 1.5 MiB, but
 * base64 or JSON escapes make them longer.
 */
export const EXPORT_LINE_BYTES_MAX = 16 * 1024 * 1024;

const hexIdSchema = z.string().transform((text, context) => {
  try {
    return parseHexId(text);
  } catch {
    context.addIssue("is not an id in hexadecimal");
    return z.NEVER;
  }
});
const countSchema = z.int().nonnegative();
const base64BytesSchema = z.base64().transform((text) => Uint8Array.fromBase64(text));
const utf8BytesSchema = z
  .string("must be text in quotes")
  .refine((value) => value.isWellFormed(), "has half of a character")
  .transform((value) => new Uint8Array(Buffer.from(value)));

const headerSchema = z.object({
  format: z.literal(EXPORT_FORMAT),
  version: z.int(),
  cluster: hexIdSchema,
  revision: countSchema,
  time: z.string(),
});
const leaseSchema = z.object({
  lease: hexIdSchema,
  /** Granted TTL in whole seconds; 0 if the lease ended during the export. */
  grantedTtl: countSchema,
  remainingTtl: countSchema,
});
const keyAndValueFields = {
  key: utf8BytesSchema.optional(),
  keyBase64: base64BytesSchema.optional(),
  value: utf8BytesSchema.optional(),
  valueBase64: base64BytesSchema.optional(),
};
const revisionFields = { createRevision: countSchema, modRevision: countSchema, version: countSchema };

const keyLineSchema = z
  .object({ ...keyAndValueFields, ...revisionFields, lease: hexIdSchema.optional() })
  .transform((line, context) => {
    const keyBytes = line.key ?? line.keyBase64;
    const value = line.value ?? line.valueBase64;
    if (keyBytes === undefined || value === undefined || keyBytes.length === 0) {
      context.addIssue("has no key or no value");
      return z.NEVER;
    }
    const { createRevision, modRevision, version, lease: leaseId = 0n } = line;
    return { key: keyBytes, value, createRevision, modRevision, version, lease: BigInt.asIntN(64, leaseId) };
  });
/**
 * The schema of a key line in a handwritten import file. Such a line may also be copied from an export, so
 * the revision fields are allowed. All other fields are rejected, including `lease`.
 */
const handwrittenKeySchema = z
  .strictObject({ ...keyAndValueFields, ...z.object(revisionFields).partial().shape })
  .transform((line, context) => {
    const keyBytes = line.key ?? line.keyBase64;
    const value = line.value ?? line.valueBase64;
    const hasBothEncodings = (line.key && line.keyBase64) ?? (line.value && line.valueBase64);
    if (keyBytes?.length && value && !hasBothEncodings) return { key: keyBytes, value };
    context.addIssue("needs one key that isn't empty, and one value");
    return z.NEVER;
  });
const hexBytesSchema = z.hex().transform((value): Uint8Array => new Uint8Array(Buffer.from(value, "hex")));
const usersSchema = z.object({
  /** Whether authentication was enabled. */
  authentication: z.boolean(),
  /**
   * True if the exported cluster reported password hashes. Quorate does, and etcd doesn't. If true, a user
   * without a hash really had no password.
   */
  knowsPasswords: z.boolean().optional(),
  users: z.array(
    z.object({ name: z.string(), passwordHash: z.string().optional(), roles: z.array(z.string()) }),
  ),
  roles: z.array(
    z.object({
      name: z.string(),
      /**
       * The keys are in hexadecimal. A permission without `end` covers one key. An empty `end` means that the
       * range has no upper bound.
       */
      permissions: z.array(
        z.object({
          access: z.enum(["read", "write", "readwrite"]),
          start: hexBytesSchema,
          end: hexBytesSchema.optional(),
        }),
      ),
    }),
  ),
});
const quotaLimitSchema = z.int().positive().optional();
/** The schema of a quota line. The key prefix is in hexadecimal. */
const quotaSchema = z.object({
  quota: z.union([z.strictObject({ prefix: hexBytesSchema }), z.strictObject({ user: z.string() })]),
  limits: z.strictObject({
    bytes: quotaLimitSchema,
    keys: quotaLimitSchema,
    historyBytes: quotaLimitSchema,
    writeRate: quotaLimitSchema,
    requestRate: quotaLimitSchema,
    leases: quotaLimitSchema,
    watchers: quotaLimitSchema,
  }),
});
const anyJsonObjectSchema = z.looseObject({});
const trailerSchema = z.object({ keys: countSchema, leases: countSchema, sha256: z.hash("sha256") });

export type ExportHeader = z.infer<typeof headerSchema>;
export type ExportedUsers = z.infer<typeof usersSchema>;
export type ExportedQuota = z.infer<typeof quotaSchema>;
/** The last line of an export: the numbers of keys and leases, and the hash of all earlier lines. */
export type ExportTrailer = z.infer<typeof trailerSchema>;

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
 * Encodes a key line. The key and the value are each written as text if they are valid UTF-8, so that people
 * and tools can read them. Otherwise they are written in base64.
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
 * Decodes the header, which is the first line of an export.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} The line is not a header.
 */
export function decodeHeader(line: string): ExportHeader {
  return headerSchema.parse(JSON.parse(line));
}

/**
 * Decodes any line of an export after the header.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} The line matches no known kind of line.
 */
export function decodeLine(line: string): ExportLine {
  const json = anyJsonObjectSchema.parse(JSON.parse(line));
  if ("sha256" in json) return { kind: "trailer", trailer: trailerSchema.parse(json) };
  if ("authentication" in json) return { kind: "users", users: usersSchema.parse(json) };
  if ("quota" in json) return { kind: "quota", quota: quotaSchema.parse(json) };
  if (!("grantedTtl" in json)) return { kind: "key", key: keyLineSchema.parse(json) };
  const { lease: leaseId, grantedTtl, remainingTtl } = leaseSchema.parse(json);
  return { kind: "lease", lease: { id: BigInt.asIntN(64, leaseId), grantedTtl, remainingTtl } };
}

/**
 * Decodes a line of a handwritten import file.
 *
 * @throws {SyntaxError} The line is not JSON.
 * @throws {z.ZodError} The line is not a key with a value.
 */
export function decodeHandwrittenKey(line: string): Pick<KeyValueFields, "key" | "value"> {
  return handwrittenKeySchema.parse(JSON.parse(line));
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
