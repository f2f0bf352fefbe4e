/** Matches a command in a text: either in backticks, or from the word "quorate" to the end of its clause. */
const COMMAND_PATTERN = /`([^`]+)`|(?<=^| )(quorate [a-z].*?)(?=[.,;]?$|[.,;] )/;

/**
 * Splits a text of advice into alternating prose and shell commands. The commands are at the odd indexes of
 * the result.
 */
export function commandParts(advice: string): string[] {
  return advice.split(COMMAND_PATTERN).filter((part: string | undefined) => part !== undefined);
}

/** Quotes a key as one shell argument. Returns `undefined` if it has bytes that can't be typed. */
export function quoteKeyForShell(key: string): string | undefined {
  if (key.replaceAll("%25", "").includes("%") || key.startsWith("-")) return undefined;
  const unescapedKey = key.replaceAll("%25", "%");
  return /^[\w/.:-]+$/.test(unescapedKey) ? unescapedKey : `'${unescapedKey.replaceAll("'", "'\\''")}'`;
}
