/**
 * Returns the name that `input` is probably a misspelling of, or `undefined` if no name is similar enough.
 */
export function nearestName(input: string, names: Iterable<string>): string | undefined {
  const normalizedInput = normalize(input);
  if (normalizedInput.length > NAME_CHARACTERS_MAX) return undefined;
  let nearest: string | undefined;
  let bestDistance = Math.max(1, Math.floor(normalizedInput.length / 3)) + 1;
  for (const name of names) {
    const distance = editDistance(normalizedInput, normalize(name));
    if (distance < bestDistance) {
      nearest = name;
      bestDistance = distance;
    }
  }
  return nearest;
}

/**
 * Longer input gets no suggestion: no field name is that long, and the cost of the edit distance grows with
 * the length.
 */
const NAME_CHARACTERS_MAX = 64;

function normalize(name: string): string {
  return name.toLowerCase().replace(/[_-]/g, "");
}

/**
 * Returns the Levenshtein distance: how many letters must be inserted, removed or replaced to turn `from`
 * into `to`.
 */
function editDistance(from: string, to: string): number {
  let previousRow = Array.from({ length: to.length + 1 }, (_, index) => index);
  for (let i = 1; i <= from.length; i += 1) {
    const currentRow = [i];
    for (let j = 1; j <= to.length; j += 1) {
      const substitutionCost = previousRow[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      currentRow.push(Math.min(substitutionCost, previousRow[j]! + 1, currentRow[j - 1]! + 1));
    }
    previousRow = currentRow;
  }
  return previousRow[to.length]!;
}
