/** The audit log can't be used, so the gateway doesn't start: it would serve requests without a record. */
export class AuditLogError extends Error {
  override readonly name = "AuditLogError";
  readonly code = "audit-log";

  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`Cannot write the audit log ${path}: ${reason}`, options);
  }
}
