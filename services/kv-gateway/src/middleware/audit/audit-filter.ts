import { parseKeyText } from "@quorate/inspection";
import type { AuditKind } from "@quorate/protocol";
import type { AuditedKey, AuditOutcome } from "./audit-entry";
import { isSelected, selectPrefix, type KeySelection } from "./key-selection";

export interface AuditFilterOptions {
  /** Kinds of requests, `denied` for all that were refused, and names of operations. */
  readonly requests: readonly string[];
  /** Users whose requests are left out. */
  readonly exceptUsers: readonly string[];
  /**
   * Only requests for keys with these prefixes, formatted by `keyText`. Requests without keys are not
   * affected. Empty: all.
   */
  readonly prefixes: readonly string[];
}

/** Decides which requests get an entry. */
export class AuditFilter {
  readonly #requests: ReadonlySet<string>;
  readonly #exceptUsers: ReadonlySet<string>;
  readonly #prefixes: readonly KeySelection[];

  constructor({ requests, exceptUsers, prefixes }: AuditFilterOptions) {
    this.#requests = new Set(requests);
    this.#exceptUsers = new Set(exceptUsers);
    this.#prefixes = prefixes.map((prefix) => selectPrefix(parseKeyText(prefix)));
  }

  wants(operation: string, kind: AuditKind, outcome: AuditOutcome, user: string | undefined): boolean {
    if (user !== undefined && this.#exceptUsers.has(user)) return false;
    if (outcome === "denied" && this.#requests.has("denied")) return true;
    return this.wantsOperation(operation, kind);
  }

  wantsOperation(operation: string, kind: AuditKind): boolean {
    return this.#requests.has(kind) || this.#requests.has(operation);
  }

  wantsKeys(keys: readonly AuditedKey[] | undefined): boolean {
    if (this.#prefixes.length === 0 || keys === undefined) return true;
    return keys.some((key) => this.#prefixes.some((prefix) => isSelected(key, prefix)));
  }
}
