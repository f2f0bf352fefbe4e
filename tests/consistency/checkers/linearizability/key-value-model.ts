import { isOk, type Operation, type Version } from "../history";
import {
  execute,
  sameResult,
  type Contents,
  type Effect,
  type SameVersion,
  type VersionFactory,
} from "../naive-contents";
import type { SearchModel } from "./history-search";
import type { VersionIdentities } from "./version-identities";

/** The data of a store without revisions. */
export interface KeyValueState {
  readonly contents: Contents;
  /** Active leases. */
  readonly leases: ReadonlySet<string>;
  readonly hash: number;
}

export const EMPTY_STATE: KeyValueState = { contents: new Map(), leases: new Set(), hash: 0 };

const sameValue: SameVersion = (a, b) => a.value === b.value && a.lease === b.lease;

/**
 * The model of a key-value store for the search: puts, deletes, ranges, transactions and leases. It compares
 * only values, so the order that the search finds doesn't depend on revisions. There is one exception: if a
 * transaction compares a mod revision, `identities` tells which value had that revision.
 */
export class KeyValueModel implements SearchModel<Operation, KeyValueState> {
  readonly #stamp: VersionFactory;

  /** @param granted The leases whose grant is in the history. Others are not checked. */
  constructor(
    identities: VersionIdentities,
    private readonly granted: ReadonlySet<string>,
  ) {
    this.#stamp = ({ key, value, lease }) => ({
      key,
      value,
      createRevision: UNKNOWN_REVISION,
      modRevision: identities.revisionOf(key, value) ?? UNKNOWN_REVISION,
      version: UNKNOWN_REVISION,
      ...(lease === undefined ? {} : { lease }),
    });
  }

  step(state: KeyValueState, operation: Operation): KeyValueState | undefined {
    const { request } = operation;
    const { result, effects } = execute(state.contents, request, this.#stamp);
    if (isOk(operation) && !sameResult(result, operation.outcome.result, sameValue)) return undefined;
    const attached = effects.map(({ lease }) => lease).filter((lease) => lease !== undefined);
    // A store refuses a put with a lease that has ended. So the put can't have succeeded, and with an unknown
    // outcome it changes nothing.
    if (attached.some((lease) => this.granted.has(lease) && !state.leases.has(lease)))
      return isOk(operation) ? undefined : state;
    const next = effects.length === 0 ? state : this.#applyEffects(state, effects);
    if (request.kind === "grant")
      return withLeases(next, new Set([...state.leases, request.lease]), request.lease);
    if (request.kind === "revoke" && state.leases.has(request.lease)) {
      const others = [...state.leases].filter((lease) => lease !== request.lease);
      return withLeases(next, new Set(others), request.lease);
    }
    return next;
  }

  equal(a: KeyValueState, b: KeyValueState): boolean {
    if (a === b) return true;
    if (a.hash !== b.hash || a.contents.size !== b.contents.size || a.leases.size !== b.leases.size)
      return false;
    for (const lease of a.leases) if (!b.leases.has(lease)) return false;
    for (const [key, version] of a.contents) {
      const other = b.contents.get(key);
      if (other === undefined || !sameValue(version, other)) return false;
    }
    return true;
  }

  hash({ hash }: KeyValueState): number {
    return hash;
  }

  #applyEffects(state: KeyValueState, effects: readonly Effect[]): KeyValueState {
    const contents = new Map<string, Version>(state.contents);
    let { hash } = state;
    for (const effect of effects) {
      const { key, value } = effect;
      const old = contents.get(key);
      if (old !== undefined) hash ^= hashOf(old);
      if (value === undefined) {
        contents.delete(key);
        continue;
      }
      const version = this.#stamp({ ...effect, value }, old);
      contents.set(key, version);
      hash ^= hashOf(version);
    }
    return { contents, leases: state.leases, hash };
  }
}

/** A placeholder that equals no revision or version that is ever compared. */
const UNKNOWN_REVISION = -1;

function withLeases(state: KeyValueState, leases: ReadonlySet<string>, changedLease: string): KeyValueState {
  if (leases.size === state.leases.size) return state;
  return { ...state, leases, hash: state.hash ^ hashOfText(changedLease) };
}

function hashOf({ key, value, lease }: Version): number {
  return hashOfText(`${key}\0${value}\0${lease ?? ""}`);
}

/** FNV-1a. */
function hashOfText(text: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1)
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return hash;
}
