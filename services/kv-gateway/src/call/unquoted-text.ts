/**
 * Leaves out what an error text quotes, which may be a part of the request: a value, or even a password. Only the client that has sent it may
 * read it, not whoever reads logs or statistics.
 */
export function unquotedText(text: string): string {
  return text.replace(/".*"/s, '"…"');
}
