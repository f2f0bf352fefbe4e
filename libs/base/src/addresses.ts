// An address may have a password, and the one that is shown in an error is often mistyped. So nothing here parses a URL: a generated
// password has `/`, `@` or `?` in it, at which a parser would end the login and show the rest.

/** The scheme, after the `NAME=` of a member in a list of members. */
const SCHEME = /^\s*(?:[\w.-]+=)?\w[\w+.-]*:\/\//;
const COMMA_BEFORE_SCHEME = /,(?=\s*(?:[\w.-]+=)?\w[\w+.-]*:\/\/)/;
/** A colon that no port follows: the `@` after a password may be missing. An IPv6 address has its own colons. */
const NO_PORT = /(?<=^|,)(?![\da-f]*:[\da-f]*:[\da-f:]*(?:,|$))([^:/[,]+:)(?!\d*(?:[/,\s]|$)).*/is;
/** A value without a scheme that is an address all the same. */
const HOST_AND_PORT = /^[a-z]\S*:\d+(?:[/,?]|$)/i;
/** A path may have an `@`, also the one in a bucket. With `:/` in it, it is a URL that has lost a slash. */
const PATH = /^(?:[/.]|\w+:\/\/\/|s3:\/\/[^/:@]+\/(?!.*\?))(?!.*:\/)/s;
/** A value in double quotes, or a word, with a colon and a later `@`. */
const LOGIN_IN_SENTENCE = /(?<=")[^"\s:]*:[^"]*@[^"]*(?=")|(?<![^\s"'`=(])[^\s"'`=(:]+:\S*@[^\s"'`]*/g;

/** A name or an IP address, with or without a port. An IPv6 address needs brackets only before a port. */
const SERVER =
  /^(?:(?:[\p{L}\p{N}_.-]+|\[[\da-f:.]+(?:%\w+)?\])(?::(\d{1,5}))?|(?=.*::|(?:.*:){7})[\da-f]{0,4}(?::[\da-f]{0,4}){2,7})\/?$/iu;

export interface SplitAddress {
  /** The address without its login. */
  readonly address: string;
  /** `USER` or `USER:PASSWORD`, still percent-encoded. */
  readonly login: string | undefined;
}

/** Takes the login out of one address of a server. A host has no `@`, so the login ends at the last one. */
export function splitLogin(given: string): SplitAddress {
  const scheme = SCHEME.exec(given)?.[0] ?? "";
  const end = given.lastIndexOf("@");
  if (end < 0) return { address: given, login: undefined };
  return { address: scheme + given.slice(end + 1), login: given.slice(scheme.length, end) };
}

/**
 * True for `[SCHEME://][LOGIN@]HOST[:PORT]`. Never show an address for which this is false: nobody can tell which part of it is a password.
 */
export function isServerAddress(given: string): boolean {
  const found = SERVER.exec(splitLogin(given).address.replace(SCHEME, "").trim());
  return found !== null && Number(found[1] ?? 0) <= 65_535;
}

/** Returns a value for people to read, without the logins and queries of its addresses. It may be a list, or no address at all. */
export function hideCredentials(value: string): string {
  return value.split(COMMA_BEFORE_SCHEME).map(hideInOne).join(",");
}

/** Like {@link hideCredentials}, for a sentence that may quote a value. */
export function hideQuotedCredentials(sentence: string): string {
  return sentence.replace(LOGIN_IN_SENTENCE, hideCredentials);
}

function hideInOne(value: string): string {
  if (PATH.test(value)) return value;
  const scheme = SCHEME.exec(value)?.[0] ?? "";
  const rest = value.slice(scheme.length);
  const beforeQuery = rest.split(/[?#]/, 1)[0]!;
  const loginEnd = rest.lastIndexOf("@");
  if (loginEnd >= 0) return `${scheme}…${beforeQuery.slice(loginEnd)}`;
  if (scheme === "" && !HOST_AND_PORT.test(value)) return value;
  return scheme + beforeQuery.replace(NO_PORT, "$1…");
}
