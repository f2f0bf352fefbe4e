import type { AccessControl, AccessErrorCode, Caller } from "@quorate/auth";
import type { TokenProvider } from "./token-provider";

const NOBODY: Caller = { user: "", revision: undefined, since: undefined };

/**
 * Returns who sent a request while authentication is on, or why the token is refused.
 *
 * @param certifiedName The common name in the caller's certificate: the user who calls without a token.
 */
export function callerOfToken(
  { access, tokens }: { readonly access: AccessControl; readonly tokens: TokenProvider },
  token: string | undefined,
  certifiedName?: string,
): Caller | AccessErrorCode {
  if (token === undefined) return certifiedName === undefined ? NOBODY : { ...NOBODY, user: certifiedName };
  const caller = tokens.callerOf(access.state, token);
  if (caller === undefined) return "invalid-auth-token";
  const code = access.refusalOfUser(caller)?.code;
  // As in etcd, the tokens of a deleted user are false.
  return code === "user-not-found" ? "invalid-auth-token" : (code ?? caller);
}
