/** Returns the name that `given` probably misspells; `undefined` if none is near. */
export function nearestName(given: string, names: Iterable<string>): string | undefined {
  const normalized = normalize(given);
  if (normalized.length > NAME_CHARACTERS_MAX) return undefined;
  let nearest: string | undefined;
  let bestDistance = Math.max(1, Math.floor(normalized.length / 3)) + 1;
  for (const name of names) {
    const distance = editDistance(normalized, normalize(name));
    if (distance < bestDistance) {
      nearest = name;
      bestDistance = distance;
    }
  }
  return nearest;
}

/** No field has a longer name, and the work grows with the length. */
const NAME_CHARACTERS_MAX = 64;

function normalize(name: string): string {
  return name.toLowerCase().replace(/[_-]/g, "");
}

/** The number of letters to insert, remove or replace (Levenshtein). */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, index) => index);
  for (let i = 1; i <= from.length; i += 1) {
    const next = [i];
    for (let j = 1; j <= to.length; j += 1) {
      const replaced = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[to.length]!;
}
