// Splits credentials off addresses, and redacts them for messages. An address may contain a password, and an
// address in an error message is often mistyped. No URL parser is used here, because a generated password may
// contain `/`, `@` or `?`. A parser would end the credentials at that character, and expose the rest of the
// password.

/** Matches the scheme of a URL, with the `NAME=` that precedes it in a list of members. */
const SCHEME = /^\s*(?:[\w.-]+=)?\w[\w+.-]*:\/\//;
const COMMA_BEFORE_SCHEME = /,(?=\s*(?:[\w.-]+=)?\w[\w+.-]*:\/\/)/;
/**
 * Matches a colon that is not followed by a port number, and the text after it. That text may be a password,
 * in an address from which the `@` was left out by mistake. The colons of an IPv6 address don't match.
 */
const COLON_WITHOUT_PORT = /(?<=^|,)(?![\da-f]*:[\da-f]*:[\da-f:]*(?:,|$))([^:/[,]+:)(?!\d*(?:[/,\s]|$)).*/is;
/** Matches `host:port`, which is an address although it has no scheme. */
const HOST_AND_PORT = /^[a-z]\S*:\d+(?:[/,?]|$)/i;
/**
 * Matches a path in a file system or an S3 bucket, where `@` doesn't indicate credentials. A value with `:/`
 * doesn't match, because it is probably a URL with a missing slash.
 */
const FILE_OR_S3_PATH = /^(?:[/.]|\w+:\/\/\/|s3:\/\/[^/:@]+\/(?!.*\?))(?!.*:\/)/s;
/**
 * Matches what may be `USER:PASSWORD@HOST` inside a sentence: a word or a quoted value with a colon and a
 * later `@`.
 */
const LOGIN_IN_SENTENCE = /(?<=")[^"\s:]*:[^"]*@[^"]*(?=")|(?<![^\s"'`=(])[^\s"'`=(:]+:\S*@[^\s"'`]*/g;

/**
 * Matches a host name or an IP address, with or without a port. An IPv6 address needs brackets only before a
 * port.
 */
const SERVER_ADDRESS_PATTERN =
  /^(?:(?:[\p{L}\p{N}_.-]+|\[[\da-f:.]+(?:%\w+)?\])(?::(\d{1,5}))?|(?=.*::|(?:.*:){7})[\da-f]{0,4}(?::[\da-f]{0,4}){2,7})\/?$/iu;

export interface SplitAddress {
  /** The address without its login. */
  readonly address: string;
  /** `USER` or `USER:PASSWORD`, still percent-encoded. */
  readonly login: string | undefined;
}

/**
 * Splits a server address into its credentials (`USER:PASSWORD`) and the rest. A host name can't contain `@`,
 * so the credentials end at the last `@`.
 */
export function splitLogin(text: string): SplitAddress {
  const scheme = SCHEME.exec(text)?.[0] ?? "";
  const atSignIndex = text.lastIndexOf("@");
  if (atSignIndex < 0) return { address: text, login: undefined };
  return { address: scheme + text.slice(atSignIndex + 1), login: text.slice(scheme.length, atSignIndex) };
}

/**
 * True if the text has the form `[SCHEME://][LOGIN@]HOST[:PORT]`. Never display an address that fails this
 * check, because any part of it could be a password.
 */
export function isServerAddress(text: string): boolean {
  const match = SERVER_ADDRESS_PATTERN.exec(splitLogin(text).address.replace(SCHEME, "").trim());
  return match !== null && Number(match[1] ?? 0) <= 65_535;
}

/**
 * Redacts the logins and query strings of the addresses in a value, so that it can be shown. The value may be
 * a list, or no address at all.
 */
export function hideCredentials(value: string): string {
  return value.split(COMMA_BEFORE_SCHEME).map(redactAddress).join(",");
}

/** Like {@link hideCredentials}, for a sentence that may quote a value. */
export function hideQuotedCredentials(sentence: string): string {
  return sentence.replace(LOGIN_IN_SENTENCE, hideCredentials);
}

function redactAddress(value: string): string {
  if (FILE_OR_S3_PATH.test(value)) return value;
  const scheme = SCHEME.exec(value)?.[0] ?? "";
  const afterScheme = value.slice(scheme.length);
  const beforeQuery = afterScheme.split(/[?#]/, 1)[0]!;
  const loginEnd = afterScheme.lastIndexOf("@");
  if (loginEnd >= 0) return `${scheme}…${beforeQuery.slice(loginEnd)}`;
  if (scheme === "" && !HOST_AND_PORT.test(value)) return value;
  return scheme + beforeQuery.replace(COLON_WITHOUT_PORT, "$1…");
}
