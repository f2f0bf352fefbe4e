/** A command stands in backticks, or reaches from the word "quorate" to the end of its clause. */
const COMMAND = /`([^`]+)`|(?<=^| )(quorate [a-z].*?)(?=[.,;]?$|[.,;] )/;

/** Divides advice into words and commands. The commands are at the odd places. */
export function commandParts(advice: string): string[] {
  return advice.split(COMMAND).filter((part: string | undefined) => part !== undefined);
}

/** Returns a key as one word for a shell; `undefined` if it has bytes that can't be typed. */
export function shellWord(key: string): string | undefined {
  if (key.replaceAll("%25", "").includes("%") || key.startsWith("-")) return undefined;
  const typed = key.replaceAll("%25", "%");
  return /^[\w/.:-]+$/.test(typed) ? typed : `'${typed.replaceAll("'", "'\\''")}'`;
}
