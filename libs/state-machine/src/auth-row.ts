import { EMPTY_BYTES, equalBytes, utf8 } from "@quorate/base";
import {
  AccessControl,
  AUTH_FORMAT,
  changeAuth,
  decodeAuth,
  encodeAuth,
  INITIAL_AUTH_STATE,
  type AuthCommand,
  type AuthError,
  type AuthState,
} from "@quorate/auth";
import { assertKnownFormat } from "./cluster-version";
import type { StateColumn, StateBatch, StateView } from "./columns";

/**
 * The key of the row in the column family `meta` that holds all users and roles. The row is missing if no
 * user or role has ever existed.
 */
const AUTH_ROW_KEY = utf8("auth");

/** The users and roles. They are replicated state and changed only by commands. */
export class AuthStore {
  #accessControl: AccessControl;
  /** The encoded state, if it has changed in the current batch. */
  #pendingRow: Uint8Array | undefined;

  /** @throws {UnsupportedVersionError} A newer build wrote the row. */
  constructor(view: StateView) {
    this.#accessControl = new AccessControl(loadAuth(view));
  }

  get access(): AccessControl {
    return this.#accessControl;
  }

  get state(): AuthState {
    return this.#accessControl.state;
  }

  change(command: AuthCommand): AuthError | undefined {
    const stateOrError = changeAuth(this.state, command);
    if ("code" in stateOrError) return stateOrError;
    if (stateOrError === this.state) return undefined;
    this.#accessControl = new AccessControl(stateOrError);
    this.#pendingRow = encodeAuth(stateOrError);
    return undefined;
  }

  /**
   * Returns the encoded state for the effect hash if it has changed since `earlierState`, and otherwise empty
   * bytes.
   */
  encodedSince(earlierState: AuthState): Uint8Array {
    return earlierState === this.state ? EMPTY_BYTES : this.#pendingRow!;
  }

  /** Puts the state into `batch` if it has changed. */
  flush(batch: StateBatch): void {
    if (this.#pendingRow !== undefined) batch.put("meta", AUTH_ROW_KEY, this.#pendingRow);
    this.#pendingRow = undefined;
  }
}

/** Writes the users and roles into a new store. */
export function storeAuth(batch: StateBatch, state: AuthState): void {
  batch.put("meta", AUTH_ROW_KEY, encodeAuth(state));
}

/**
 * Returns a row's value as it is stored in backups and restored states: the token signing key is removed from
 * the auth row. Anyone who knows that key can log in as any user.
 *
 * @throws {UnsupportedVersionError} A newer build wrote the row.
 */
export function withoutTokenKey(column: StateColumn, key: Uint8Array, value: Uint8Array): Uint8Array {
  if (column !== "meta" || !equalBytes(key, AUTH_ROW_KEY)) return value;
  return encodeAuth({ ...decodeAuthRow(value), tokenKey: "" });
}

/**
 * Decodes the users and roles from a row of `meta`, without the token signing key. Returns `undefined` for
 * any other row.
 */
export function tryDecodeAuthRow(key: Uint8Array, value: Uint8Array): AuthState | undefined {
  return equalBytes(key, AUTH_ROW_KEY) ? { ...decodeAuthRow(value), tokenKey: "" } : undefined;
}

function loadAuth(view: StateView): AuthState {
  const row = view.get("meta", AUTH_ROW_KEY);
  return row === undefined ? INITIAL_AUTH_STATE : decodeAuthRow(row);
}

function decodeAuthRow(row: Uint8Array): AuthState {
  const { format, ...state } = decodeAuth(row);
  assertKnownFormat("the users and roles", format, AUTH_FORMAT);
  return state;
}
