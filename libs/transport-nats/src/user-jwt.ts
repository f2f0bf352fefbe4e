import { subjectMatches } from "@quorate/transport";

const INBOX_TAG = /^quorate-inbox:([\w-]{1,64})$/;
const INBOX_PERMISSION = /^((?:q|quorate)\.[^.]+\.inbox)\.([\w%-]+)\.>$/;

interface UserClaims {
  readonly exp?: unknown;
  readonly nats?: { readonly tags?: unknown; readonly sub?: { readonly allow?: unknown } };
}

/**
 * Returns the subject token of a user's inboxes. A JWT can name one, so that permissions and exports stay the
 * same when the user gets a new key. The name grants nothing: the broker still decides who may subscribe
 * there.
 *
 * @param keyToken The token that is derived from the user's key. Without a tag it is kept wherever the
 *   permissions allow it, because exports may name it.
 */
export function inboxTokenForJwt(jwt: string, keyToken: string): string {
  const { nats } = decodeClaims(jwt);
  const [tagged] = stringItems(nats?.tags).flatMap((tag) => INBOX_TAG.exec(tag)?.[1] ?? []);
  if (tagged !== undefined) return tagged;
  const allowed = stringItems(nats?.sub?.allow);
  const inboxes = allowed.map((subject) => INBOX_PERMISSION.exec(subject)).filter((match) => match !== null);
  const allowsKey = inboxes.some(([, root = ""]) =>
    allowed.some((pattern) => subjectMatches(pattern, `${root}.${keyToken}.name.r.0`)),
  );
  return allowsKey ? keyToken : (inboxes[0]?.[2] ?? keyToken);
}

/** Returns when a JWT expires, in milliseconds since 1970; `undefined` for never. */
export function expiryOfJwt(jwt: string): number | undefined {
  const { exp } = decodeClaims(jwt);
  return typeof exp === "number" && exp > 0 ? exp * 1000 : undefined;
}

/**
 * Decodes the claims of a JWT. Only the broker validates a JWT, so one that can't be decoded just has no
 * claims here.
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
