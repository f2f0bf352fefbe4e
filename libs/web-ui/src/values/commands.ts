/** Matches a command in a text: either in backticks, or from the word "quorate" to the end of its clause. */
const COMMAND = /`([^`]+)`|(?<=^| )(quorate [a-z].*?)(?=[.,;]?$|[.,;] )/;

/** Splits advice into prose and commands. The commands have the odd indexes. */
export function commandParts(advice: string): string[] {
  return advice.split(COMMAND).filter((part: string | undefined) => part !== undefined);
}

/** Quotes a key as one shell argument. Returns `undefined` if it has bytes that can't be typed. */
export function quoteKeyForShell(key: string): string | undefined {
  if (key.replaceAll("%25", "").includes("%") || key.startsWith("-")) return undefined;
  const typed = key.replaceAll("%25", "%");
  return /^[\w/.:-]+$/.test(typed) ? typed : `'${typed.replaceAll("'", "'\\''")}'`;
}
