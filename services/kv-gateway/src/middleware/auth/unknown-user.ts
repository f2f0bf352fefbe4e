import type { User } from "@quorate/auth";

/** The method and the cost, such as `$2b$10$`. */
const PREFIX_CHARACTERS = 7;
/** A salt and the hash of no password. */
const NOBODYS_HASH = "N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy";

/**
 * Returns a hash with which the password of an unknown user is compared, so that the time of the answer doesn't tell who exists. It costs as
 * much as that of some user, always the same one for a name.
 */
export function hashForUnknown(name: string, users: Iterable<User>): string {
  const prefixes = Array.from(users, ({ passwordHash }) => passwordHash.slice(0, PREFIX_CHARACTERS)).filter(
    Boolean,
  );
  const number = Array.from(name).reduce((sum, character) => sum + character.codePointAt(0)!, 0);
  return `${prefixes[number % prefixes.length] ?? "$2b$10$"}${NOBODYS_HASH}`;
}
