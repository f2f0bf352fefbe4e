export { AccessControl } from "./access-control";
export { AUTH_FORMAT, decodeAuth, encodeAuth } from "./auth-bytes";
export { createAuthState, authVersionOf, changeAuth, INITIAL_AUTH_STATE, type AuthState } from "./auth-state";
export * from "./types";
export { WatchRights } from "./watch-rights";
