import { integer, listOf, oneOf, text } from "@quorate/options";
import { AUDITED_OPERATION_NAMES } from "../middleware/audit/described-operations";

/** The smallest file size of the audit log. Smaller files would be rotated all the time. */
const FILE_BYTES_MIN = 1024 * 1024;

/** The options of the audit log. Both gateways and members accept them. */
export const AUDIT_SETTINGS = {
  auditLog: {
    schema: text().optional(),
    description: "File for the audit log: who did what to which keys. Unless given, nothing is recorded",
  },
  auditLogFileBytes: {
    schema: integer(FILE_BYTES_MIN, Number.MAX_SAFE_INTEGER),
    description:
      "Size at which a new file of the audit log begins. The earlier ones are FILE.1, FILE.2 and so on",
    unit: "bytes",
    default: 100 * 1024 * 1024,
  },
  auditLogFiles: {
    schema: integer(1, 10_000),
    description: "Files of the audit log that are kept, with the current one",
    default: 10,
  },
  auditLogRequests: {
    schema: listOf(text()),
    description:
      "Requests in the audit log: write, read, renew (leases), login, admin, denied (all refused ones), or operations such as DeleteRange",
    default: ["write", "admin", "denied"],
  },
  auditLogExceptUsers: {
    schema: listOf(text()).optional(),
    description: "Users whose requests are not in the audit log",
  },
  auditLogPrefixes: {
    schema: listOf(text()).optional(),
    description:
      "Record a request for keys only if one of its keys has one of these prefixes. Requests without keys are still recorded",
  },
  auditLogWhenBehind: {
    schema: oneOf("lose", "refuse"),
    description:
      "What to do while the audit log can't be written to disk. lose: serve requests, and drop and count the entries that don't fit into memory. refuse: refuse the requests that would need an entry",
    default: "lose",
  },
  auditLogSubject: {
    schema: oneOf("on", "off"),
    description: "Publish each entry of the audit log on quorate.<cluster>.audit.entry, too",
    default: "off",
  },
} as const;

const REQUEST_KINDS = ["write", "read", "renew", "login", "admin", "denied"];

/** Validates the audit settings. Returns an error message for each setting that would have no effect. */
export function checkAuditSettings({
  auditLog,
  auditLogRequests,
  auditLogSubject,
  auditLogWhenBehind,
}: {
  readonly auditLog?: string | undefined;
  readonly auditLogRequests: readonly string[];
  readonly auditLogSubject: "on" | "off";
  readonly auditLogWhenBehind: "lose" | "refuse";
}): string[] {
  const validNames = new Set([...REQUEST_KINDS, ...AUDITED_OPERATION_NAMES]);
  const problems = auditLogRequests
    .filter((name) => !validNames.has(name))
    .map((name) => `--audit-log-requests: ${name} is neither a kind of requests nor an operation`);
  if (auditLog !== undefined) return problems;
  if (auditLogSubject === "on") problems.push("--audit-log-subject on needs --audit-log");
  if (auditLogWhenBehind === "refuse") problems.push("--audit-log-when-behind refuse needs --audit-log");
  return problems;
}
