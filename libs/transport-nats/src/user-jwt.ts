import { subjectMatches } from "@quorate/transport";

/** Matches the tag in a user's JWT that specifies the user's token in inbox subjects. */
const INBOX_TAG = /^quorate-inbox:([\w-]{1,64})$/;
/**
 * Matches a permission to subscribe to a user's inboxes. Captures the prefix of all inboxes, and the user's
 * token.
 */
const INBOX_PERMISSION = /^((?:q|quorate)\.[^.]+\.inbox)\.([\w%-]+)\.>$/;

interface UserClaims {
  readonly exp?: unknown;
  readonly nats?: { readonly tags?: unknown; readonly sub?: { readonly allow?: unknown } };
}

/**
 * Returns the subject token that identifies a user's inboxes. A JWT can specify the token, in a tag or in its
 * subscribe permissions, so that permissions and exports stay the same when the user gets a new key.
 * Specifying a token grants nothing: the broker still decides who may subscribe there.
 *
 * @param keyToken The token that is derived from the user's key. If the JWT has no tag, this token is used
 *   wherever the permissions allow it, because account exports may refer to it.
 */
export function inboxTokenForJwt(jwt: string, keyToken: string): string {
  const { nats } = decodeClaims(jwt);
  const [tokenFromTag] = stringItems(nats?.tags).flatMap((tag) => INBOX_TAG.exec(tag)?.[1] ?? []);
  if (tokenFromTag !== undefined) return tokenFromTag;
  const allowedSubjects = stringItems(nats?.sub?.allow);
  const inboxPermissions = allowedSubjects
    .map((subject) => INBOX_PERMISSION.exec(subject))
    .filter((match) => match !== null);
  const allowsKeyToken = inboxPermissions.some(([, inboxRoot = ""]) =>
    allowedSubjects.some((pattern) => subjectMatches(pattern, `${inboxRoot}.${keyToken}.name.r.0`)),
  );
  return allowsKeyToken ? keyToken : (inboxPermissions[0]?.[2] ?? keyToken);
}

/** Returns when a JWT expires, in milliseconds since 1970; `undefined` for never. */
export function expiryOfJwt(jwt: string): number | undefined {
  const { exp } = decodeClaims(jwt);
  return typeof exp === "number" && exp > 0 ? exp * 1000 : undefined;
}

/**
 * Decodes the claims of a JWT. Validation is left to the broker, so a JWT that can't be decoded is treated as
 * having no claims.
 */
function decodeClaims(jwt: string): UserClaims {
  try {
    return (JSON.parse(Buffer.from(jwt.split(".")[1] ?? "", "base64url").toString()) ?? {}) as UserClaims;
  } catch {
    return {};
  }
}

function stringItems(list: unknown): string[] {
  return Array.isArray(list) ? list.filter((entry) => typeof entry === "string") : [];
}
