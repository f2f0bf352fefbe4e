import { parseKeyText } from "@quorate/inspection";
import type { AuditKind } from "@quorate/protocol";
import type { AuditedKey, AuditOutcome } from "./audit-entry";
import { isSelected, selectPrefix, type KeySelection } from "./key-selection";

export interface AuditFilterOptions {
  /**
   * The requests to record. Each item is a kind of request, the name of an operation, or `denied` for all
   * refused requests.
   */
  readonly requests: readonly string[];
  /** Users whose requests are left out. */
  readonly exceptUsers: readonly string[];
  /**
   * If not empty, a request with keys is recorded only if it touches one of these prefixes (percent-encoded
   * by `keyText`). Requests without keys are not affected.
   */
  readonly prefixes: readonly string[];
}

/** Decides which requests are recorded in the audit log. */
export class AuditFilter {
  readonly #auditedRequests: ReadonlySet<string>;
  readonly #excludedUsers: ReadonlySet<string>;
  readonly #prefixes: readonly KeySelection[];

  constructor({ requests, exceptUsers, prefixes }: AuditFilterOptions) {
    this.#auditedRequests = new Set(requests);
    this.#excludedUsers = new Set(exceptUsers);
    this.#prefixes = prefixes.map((prefix) => selectPrefix(parseKeyText(prefix)));
  }

  /** True if a request with this operation, outcome and user is recorded. Its keys are checked separately. */
  wants(operation: string, kind: AuditKind, outcome: AuditOutcome, user: string | undefined): boolean {
    if (user !== undefined && this.#excludedUsers.has(user)) return false;
    if (outcome === "denied" && this.#auditedRequests.has("denied")) return true;
    return this.wantsOperation(operation, kind);
  }

  wantsOperation(operation: string, kind: AuditKind): boolean {
    return this.#auditedRequests.has(kind) || this.#auditedRequests.has(operation);
  }

  /** True if any of the keys touches a configured prefix. Also true if there are no keys or no prefixes. */
  wantsKeys(keys: readonly AuditedKey[] | undefined): boolean {
    if (this.#prefixes.length === 0 || keys === undefined) return true;
    return keys.some((key) => this.#prefixes.some((prefix) => isSelected(key, prefix)));
  }
}
